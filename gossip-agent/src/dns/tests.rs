//! Queries to a zone, and the complete responses to them.

use std::net::SocketAddr;

use domain::base::iana::{Class, Opcode, OptRcode, Rcode, Rtype};
use domain::base::message_builder::{AdditionalBuilder, OptBuilder};
use domain::base::{Message, MessageBuilder, Name, ParsedName};
use domain::rdata::{AllRecordData, Srv};
use gossip_tokio::{NodeId, Tags};

use super::answer::{Transport, answer};
use super::records::Source;
use super::zone::{Stage, Zone};

fn joined(cluster: &str) -> Zone {
    let mut zone = Zone::new(cluster).unwrap();
    zone.stage = Stage::Joined;
    zone
}

fn add(zone: &mut Zone, number: u128, name: &str, address: &str, tags: &[(&str, &str)]) {
    let address: SocketAddr = address.parse().unwrap();
    let tags = Tags::from_iter(tags.iter().copied());
    zone.insert(NodeId::from_u128(number), Source { name: name.into(), address, tags });
}

/// Returns the zone of a small shop.
fn orders() -> Zone {
    let mut zone = joined("Orders");
    add(&mut zone, 1, "ben", "10.0.0.1:7946", &[("api", "8080"), ("zone", "eu.1")]);
    add(&mut zone, 2, "Web 2", "[fd00::2]:7946", &[("api", "10.0.0.9:81"), ("zone", "eu.1")]);
    zone
}

fn question(name: &str, kind: Rtype) -> AdditionalBuilder<Vec<u8>> {
    let mut question = MessageBuilder::new_vec().question();
    question.header_mut().set_id(7);
    question.push((Name::vec_from_str(name).unwrap(), kind)).unwrap();
    question.additional()
}

fn send(zone: &Zone, question: AdditionalBuilder<Vec<u8>>, way: Transport) -> Message<Vec<u8>> {
    let answer = answer(zone, &question.finish(), way).expect("an answer");
    let answer = Message::from_octets(answer).unwrap();
    assert!(answer.header().qr() && answer.header().id() == 7);
    answer
}

/// Asks by UDP. Returns the code of the answer, and a line for each record.
fn ask(zone: &Zone, name: &str, kind: Rtype) -> (Rcode, Vec<String>) {
    let answer = send(zone, question(name, kind), Transport::Udp);
    let asked = answer.sole_question().unwrap().into_qname().to_string();
    assert_eq!(asked, name, "the question is repeated as it was");
    (answer.header().rcode(), lines(&answer))
}

fn lines(answer: &Message<Vec<u8>>) -> Vec<String> {
    let records = answer.iter().map(|record| record.unwrap().0);
    let records = records.filter(|record| record.rtype() != Rtype::OPT);
    let line = |record: domain::base::ParsedRecord<'_, Vec<u8>>| {
        record.to_any_record::<AllRecordData<_, ParsedName<_>>>().unwrap().to_string()
    };
    records.map(line).collect()
}

/// Returns the SRV records of a name as `target:port`, sorted. Checks that each target has exactly one address, which
/// the answer includes.
fn targets(zone: &Zone, name: &str) -> Vec<String> {
    let answer = send(zone, question(name, Rtype::SRV), Transport::Tcp);
    let lines = lines(&answer);
    let records =
        answer.answer().unwrap().limit_to_in::<Srv<_>>().map(|it| it.unwrap().into_data());
    let checked = |record: Srv<ParsedName<_>>| {
        let target = record.target().to_string();
        let (_, addresses) = ask(zone, &target, Rtype::ANY);
        assert!(matches!(&addresses[..], [one] if lines.contains(one)), "{addresses:?}");
        format!("{}:{}", target.strip_suffix(".orders.gossip").unwrap(), record.port())
    };
    let mut targets: Vec<_> = records.map(checked).collect();
    targets.sort();
    targets
}

const SOA: &str = "orders.gossip. 1 IN SOA orders.gossip. orders.gossip. 1 1 1 1 1";

#[test]
fn members_are_found_by_name() {
    let mut zone = orders();
    let found = |zone: &Zone, name, kind| ask(zone, name, kind);
    let ben = "Ben.MEMBER.orders.gossip";
    let address = format!("{ben}. 1 IN A 10.0.0.1");
    assert_eq!(found(&zone, ben, Rtype::A), (Rcode::NOERROR, vec![address]));
    let six = "web-2.member.orders.gossip";
    let address = format!("{six}. 1 IN AAAA fd00::2");
    assert_eq!(found(&zone, six, Rtype::AAAA), (Rcode::NOERROR, vec![address]));

    let nothing = (Rcode::NOERROR, vec![SOA.to_owned()]);
    let unknown = (Rcode::NXDOMAIN, vec![SOA.to_owned()]);
    for name in [six, "member.orders.gossip", "1.zone.tag.orders.gossip", "orders.gossip"] {
        assert_eq!(found(&zone, name, Rtype::A), nothing, "{name}");
    }
    assert_eq!(found(&zone, "orders.gossip", Rtype::SOA), nothing);
    assert_eq!(found(&zone, ben, Rtype::SSHFP), nothing);
    assert_eq!(found(&zone, "zoe.member.orders.gossip", Rtype::A), unknown);
    for name in ["ben.member.stock.gossip", "gossip", "example.org"] {
        assert_eq!(found(&zone, name, Rtype::A), (Rcode::REFUSED, vec![]), "{name}");
    }
    zone.remove(&NodeId::from_u128(1));
    assert_eq!(found(&zone, ben, Rtype::A), unknown);
    assert_eq!(found(&zone, "eu.1.zone.tag.orders.gossip", Rtype::AAAA).1.len(), 1);
}

#[test]
fn tags_resolve_to_services() {
    let zone = orders();
    let api = "api.tag.orders.gossip";
    let mut addresses = ask(&zone, api, Rtype::A).1;
    addresses.sort();
    assert_eq!(addresses, ["10.0.0.1", "10.0.0.9"].map(|ip| format!("{api}. 1 IN A {ip}")));
    let mut services = ask(&zone, api, Rtype::SRV).1;
    services.sort();
    let other = "10.0.0.9-81.api.tag.orders.gossip";
    let expected = [
        format!("{other}. 1 IN A 10.0.0.9"),
        format!("{api}. 1 IN SRV 0 1 8080 ben.member.orders.gossip"),
        format!("{api}. 1 IN SRV 0 1 81 {other}"),
        "ben.member.orders.gossip. 1 IN A 10.0.0.1".to_owned(),
    ];
    assert_eq!(services, expected);
    let own = ask(&zone, "ben.member.orders.gossip", Rtype::SRV).1;
    assert_eq!(own[0], "ben.member.orders.gossip. 1 IN SRV 0 1 7946 ben.member.orders.gossip");
}

#[test]
fn port_tag_sets_the_port_of_a_member() {
    let mut zone = joined("");
    add(&mut zone, 1, "ben", "10.0.0.1:7946", &[("port", "80"), ("role", "api")]);
    let found = ask(&zone, "api.role.tag.gossip", Rtype::SRV).1;
    assert_eq!(found[0], "api.role.tag.gossip. 1 IN SRV 0 1 80 ben.member.gossip");
}

#[test]
fn services_have_rfc_2782_names() {
    let mut zone = orders();
    add(&mut zone, 3, "eve", "10.0.0.1:7947", &[("API", "8081"), ("port", "80"), ("gossip", "1")]);
    for protocol in ["_tcp", "_udp"] {
        let targets = |service| targets(&zone, &format!("{service}.{protocol}.orders.gossip"));
        let api = ["10-0-0-1-8080.addr:8080", "10-0-0-1-8081.addr:8081", "10-0-0-9-81.addr:81"];
        assert_eq!(targets("_api"), api);
        let six = "fd00-0-0-0-0-0-0-2-7946.addr:7946";
        assert_eq!(targets("_gossip"), ["10-0-0-1-7946.addr:7946", "10-0-0-1-7947.addr:7947", six]);
    }
    let code = |name| ask(&zone, name, Rtype::SRV).0;
    assert_eq!(code("_tcp.orders.gossip"), Rcode::NOERROR);
    assert_eq!(code("_zone._tcp.orders.gossip"), Rcode::NXDOMAIN, "the tag has no port");
}

#[test]
fn srv_target_is_a_valid_host_name() {
    let long = "x".repeat(64);
    for name in ["Émile", "東京", "web1.example.org.", "a.-b", "web_1", "", &long] {
        let mut zone = joined("orders");
        add(&mut zone, 1, name, "10.0.0.1:7946", &[("api", "80"), ("db", "[fd00::9]:81")]);
        assert_eq!(targets(&zone, "api.tag.orders.gossip"), ["10-0-0-1-80.addr:80"], "{name}");
        assert_eq!(targets(&zone, "db.tag.orders.gossip"), ["fd00-0-0-0-0-0-0-9-81.addr:81"]);
    }
}

#[test]
fn srv_target_resolves_only_to_its_service() {
    let mut zone = joined("orders");
    let api = |zone: &Zone| targets(zone, "api.tag.orders.gossip");
    add(&mut zone, 1, "app 1", "10.0.0.1:7946", &[("api", "80")]);
    for namesake in ["10.0.0.2:7946", "[fd00::2]:7946"] {
        add(&mut zone, 2, "App-1", namesake, &[]);
        assert_eq!(api(&zone), ["10-0-0-1-80.addr:80"]);
        assert_eq!(ask(&zone, "app-1.member.orders.gossip", Rtype::ANY).1.len(), 2);
        zone.remove(&NodeId::from_u128(2));
        assert_eq!(api(&zone), ["app-1.member:80"]);
    }
    for (number, name) in [(1, "app 1"), (2, "app 2")] {
        add(&mut zone, number, name, "10.0.0.1:7946", &[("api", "80"), ("port", "10.0.0.9:81")]);
    }
    assert_eq!(api(&zone), ["10-0-0-1-80.addr:80"], "the members' names have another address");
}

#[test]
fn shared_records_appear_once_until_their_last_member_is_removed() {
    let mut zone = joined("orders");
    for number in 0..40 {
        add(&mut zone, number, "web", &format!("10.0.0.1:{}", 7_000 + number), &[("api", "80")]);
    }
    let name = "api.tag.orders.gossip";
    for number in 0..40 {
        for kind in [Rtype::A, Rtype::SRV] {
            let answer = send(&zone, question(name, kind), Transport::Udp);
            assert_eq!((answer.header().tc(), answer.header_counts().ancount()), (false, 1));
        }
        zone.remove(&NodeId::from_u128(number));
    }
    for name in [name, "tag.orders.gossip", "addr.orders.gossip", "_tcp.orders.gossip"] {
        assert_eq!(ask(&zone, name, Rtype::A), (Rcode::NXDOMAIN, vec![SOA.to_owned()]));
    }
    let server = "orders.gossip. 1 IN NS orders.gossip.".to_owned();
    assert_eq!(ask(&zone, "orders.gossip", Rtype::NS), (Rcode::NOERROR, vec![server]));
}

#[test]
fn incomplete_zone_returns_servfail_instead_of_nxdomain() {
    let mut zone = orders();
    let names = ["api.tag.orders.gossip", "db.tag.orders.gossip", "example.org"];
    for (stage, codes) in [
        (Stage::Joining, [Rcode::SERVFAIL, Rcode::SERVFAIL, Rcode::REFUSED]),
        (Stage::Overdue, [Rcode::NOERROR, Rcode::SERVFAIL, Rcode::REFUSED]),
        (Stage::Joined, [Rcode::NOERROR, Rcode::NXDOMAIN, Rcode::REFUSED]),
    ] {
        zone.stage = stage;
        assert_eq!(names.map(|name| ask(&zone, name, Rtype::A).0), codes, "{stage:?}");
    }
}

#[test]
fn dnssec_bits_are_copied() {
    for is_set in [false, true] {
        let mut query = question("ben.member.orders.gossip", Rtype::A);
        query.header_mut().set_cd(is_set);
        let write = |opt: &mut OptBuilder<'_, _>| {
            opt.set_dnssec_ok(is_set);
            Ok(())
        };
        query.opt(write).unwrap();
        let answer = send(&orders(), query, Transport::Udp);
        assert_eq!((answer.header().cd(), answer.opt().unwrap().dnssec_ok()), (is_set, is_set));
    }
}

#[test]
fn long_answers_are_not_truncated_over_tcp() {
    let mut zone = joined("orders");
    for number in 0..200 {
        let address = format!("10.0.0.{number}:7946");
        add(&mut zone, number, &format!("m{number}"), &address, &[("api", "80")]);
    }
    let ask = |size: Option<u16>, kind, way| {
        let mut question = question("api.tag.orders.gossip", kind);
        if let Some(size) = size {
            let write = |opt: &mut OptBuilder<'_, _>| {
                opt.set_udp_payload_size(size);
                Ok(())
            };
            question.opt(write).unwrap();
        }
        let answer = send(&zone, question, way);
        assert_eq!(answer.opt().is_some(), size.is_some());
        (answer.as_slice().len(), answer.header().tc(), lines(&answer))
    };
    for kind in [Rtype::A, Rtype::SRV] {
        for (way, size, limit) in [
            (Transport::Udp, None, 512),
            (Transport::Udp, Some(100), 512),
            (Transport::Udp, Some(1_000), 1_000),
            (Transport::Udp, Some(4_096), 1_232),
            (Transport::LocalUdp, None, 512),
            (Transport::LocalUdp, Some(3_000), 3_000),
        ] {
            let (len, is_cut, records) = ask(size, kind, way);
            assert!(is_cut && len <= limit && len > limit - 60, "{len} of {limit}");
            assert_ne!(records, ask(size, kind, way).2, "the order changes");
        }
    }
    for (size, way) in [(None, Transport::Tcp), (Some(8_192), Transport::LocalUdp)] {
        let (_, is_cut, records) = ask(size, Rtype::A, way);
        assert_eq!((is_cut, records.len()), (false, 200));
    }
    assert_eq!(ask(None, Rtype::SRV, Transport::Tcp).2.len(), 400);
}

#[test]
fn only_clients_on_this_machine_are_local() {
    let transport = |client: &str| Transport::udp(client.parse().unwrap(), [10, 0, 0, 1].into());
    for client in ["127.0.0.53", "::1", "::ffff:127.0.0.1", "10.0.0.1"] {
        assert_eq!(transport(client), Transport::LocalUdp, "{client}");
    }
    assert_eq!(transport("10.0.0.2"), Transport::Udp);
}

#[test]
fn invalid_messages_are_refused() {
    let zone = orders();
    let name = "ben.member.orders.gossip";
    let code = |question| send(&zone, question, Transport::Udp).opt_rcode();
    let mut update = question(name, Rtype::A);
    update.header_mut().set_opcode(Opcode::UPDATE);
    assert_eq!(code(update), OptRcode::NOTIMP);
    for transfer in [Rtype::AXFR, Rtype::IXFR] {
        assert_eq!(code(question("orders.gossip", transfer)), OptRcode::REFUSED);
    }
    let mut chaos = MessageBuilder::new_vec().question();
    chaos.header_mut().set_id(7);
    chaos.push((Name::vec_from_str(name).unwrap(), Rtype::TXT, Class::CH)).unwrap();
    let mut two = chaos.clone();
    assert_eq!(code(chaos.additional()), OptRcode::REFUSED);
    two.push((Name::vec_from_str(name).unwrap(), Rtype::A)).unwrap();
    assert_eq!(code(two.additional()), OptRcode::FORMERR);
    let mut edns = question(name, Rtype::A);
    let write = |opt: &mut OptBuilder<'_, _>| {
        opt.set_version(1);
        Ok(())
    };
    edns.opt(write).unwrap();
    assert_eq!(code(edns.clone()), OptRcode::BADVERS);
    edns.opt(|_| Ok(())).unwrap();
    assert_eq!(code(edns), OptRcode::FORMERR);

    let mut response = question(name, Rtype::A);
    response.header_mut().set_qr(true);
    assert_eq!(answer(&zone, &response.finish(), Transport::Udp), None);
    // Whatever part of a query arrives, it gets an error or nothing.
    let whole = question(name, Rtype::A).finish();
    for len in 0..whole.len() {
        let answer = answer(&zone, &whole[..len], Transport::Udp);
        let code = answer.map(|answer| Message::from_octets(answer).unwrap().header().rcode());
        assert_eq!(code, (len >= 12).then_some(Rcode::FORMERR), "{len} bytes");
    }
}
