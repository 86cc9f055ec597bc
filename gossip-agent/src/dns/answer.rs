//! Answers to DNS questions, as whole messages.

use std::collections::HashSet;
use std::net::IpAddr;

use domain::base::iana::{Class, Opcode, OptRcode, Rcode, Rtype};
use domain::base::message_builder::{
    AdditionalBuilder, AnswerBuilder, PushError, RecordSectionBuilder,
};
use domain::base::opt::{Opt, OptRecord};
use domain::base::wire::ParseError;
use domain::base::{Message, MessageBuilder, Name, Serial, StaticCompressor, ToName, Ttl};
use domain::rdata::{A, Aaaa, Soa, Srv};
use rand::seq::SliceRandom;

use super::zone::{Service, Zone};

/// Time for which others may keep an answer, in seconds. A dead member should not live on there.
const TTL: u32 = 1;

/// Largest datagram to another machine. A longer one may be fragmented, and would amplify spoofed queries further.
const MAX_UDP_LEN: u16 = 1_232;

/// Largest datagram to this machine. macOS and FreeBSD send at most 9,216 bytes by default.
const MAX_LOCAL_UDP_LEN: u16 = if cfg!(target_os = "linux") { 65_507 } else { 8_192 };

/// Length of the record with which EDNS extends a message.
const EDNS_LEN: usize = 11;

/// Least length of a record in an answer.
const MIN_RECORD_LEN: usize = 16;

/// The transport on which a query arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transport {
    Udp,
    /// UDP from this machine.
    LocalUdp,
    Tcp,
}

impl Transport {
    /// Returns the transport of a datagram from a client to the server.
    pub(super) fn udp(client: IpAddr, server: IpAddr) -> Self {
        let is_local = client.to_canonical().is_loopback() || client == server;
        if is_local { Self::LocalUdp } else { Self::Udp }
    }

    /// Returns the size limit of an answer to a client that offers this EDNS payload size.
    fn limit(self, offered: Option<u16>) -> u16 {
        let offered = offered.unwrap_or_default().max(512);
        match self {
            Self::Udp => offered.min(MAX_UDP_LEN),
            Self::LocalUdp => offered.min(MAX_LOCAL_UDP_LEN),
            Self::Tcp => u16::MAX,
        }
    }
}

type Target = StaticCompressor<Vec<u8>>;

/// Returns the answer to a message, if the message is a question.
pub(super) fn answer(zone: &Zone, message: &[u8], transport: Transport) -> Option<Vec<u8>> {
    let query = Message::from_slice(message).ok().filter(|query| !query.header().qr())?;
    let edns = edns(query);
    let question = match &edns {
        Ok(Some(edns)) if edns.version() > 0 => Err(OptRcode::BADVERS),
        Ok(_) => Question::read(zone, query),
        Err(_) => Err(OptRcode::FORMERR),
    };
    let code = question.as_ref().err().copied().unwrap_or(OptRcode::NOERROR);
    let edns = edns.ok().flatten();
    let size = transport.limit(edns.as_ref().map(OptRecord::udp_payload_size));
    let Ok(mut builder) = MessageBuilder::from_target(Target::new(Vec::new()));
    builder.set_push_limit(usize::from(size) - EDNS_LEN + 1);
    let answer = builder.start_answer(query, code.rcode()).ok()?;
    let mut answer = match question {
        Ok(question) => question.answer(answer, transport).ok()?,
        Err(_) => answer.additional(),
    };
    if edns.is_some() {
        answer.clear_push_limit();
        let written = answer.opt(|opt| {
            opt.set_udp_payload_size(MAX_UDP_LEN);
            opt.set_rcode(OptRcode::from_parts(opt.rcode().rcode(), code.ext()));
            Ok(())
        });
        written.ok()?;
    }
    Some(answer.finish().into_target())
}

/// Returns the record with which EDNS extends a message, if there is one.
fn edns(query: &Message<[u8]>) -> Result<Option<OptRecord<&[u8]>>, ParseError> {
    let mut records = query.additional()?.limit_to::<Opt<_>>();
    let first = records.next().transpose()?;
    match records.next() {
        None => Ok(first.map(OptRecord::from_record)),
        Some(_) => Err(ParseError::form_error("a second OPT record")),
    }
}

/// The contents of a record.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Data<'a> {
    Address(IpAddr),
    Service { port: u16, host: &'a str },
}

impl<'a> Data<'a> {
    /// Returns the record of this type for a service, if it has one.
    fn new(service: &'a Service, kind: Rtype) -> Option<Self> {
        let address = service.address;
        let is_wanted = match kind {
            Rtype::SRV => {
                return Some(Self::Service { port: address.port(), host: &service.host });
            }
            Rtype::A => address.is_ipv4(),
            Rtype::AAAA => address.is_ipv6(),
            kind => kind == Rtype::ANY,
        };
        is_wanted.then(|| Self::Address(address.ip()))
    }

    fn host(&self) -> Option<&'a str> {
        match self {
            Self::Service { host, .. } => Some(host),
            Self::Address(_) => None,
        }
    }
}

/// A question about a name of the zone.
struct Question<'a> {
    zone: &'a Zone,
    /// The name as it was asked, which the answer repeats.
    asked: Name<Vec<u8>>,
    /// The part below the origin of the zone, in lower case.
    name: String,
    kind: Rtype,
}

impl<'a> Question<'a> {
    /// Reads the question of a message, or returns the reason why it gets no answer.
    fn read(zone: &'a Zone, query: &Message<[u8]>) -> Result<Self, OptRcode> {
        if query.header().opcode() != Opcode::QUERY {
            return Err(OptRcode::NOTIMP);
        }
        let question = query.sole_question().map_err(|_| OptRcode::FORMERR)?;
        if ![Class::IN, Class::ANY].contains(&question.qclass()) {
            return Err(OptRcode::REFUSED);
        }
        let asked: Name<Vec<u8>> = question.qname().to_name();
        let name = asked.clone().strip_suffix(&zone.origin).map_err(|_| OptRcode::REFUSED)?;
        let name = name.to_string().to_ascii_lowercase();
        Ok(Self { zone, asked, name, kind: question.qtype() })
    }

    /// Writes the records at the name, or that there are none.
    fn answer(
        &self,
        mut answer: AnswerBuilder<Target>,
        transport: Transport,
    ) -> Result<AdditionalBuilder<Target>, PushError> {
        answer.header_mut().set_aa(true);
        let room = answer.push_limit().unwrap_or_default() / MIN_RECORD_LEN;
        let (records, mut is_whole) = self.choose(room);
        if records.is_empty() {
            return self.push_negative(answer);
        }
        for record in &records {
            is_whole &= self.push(&mut answer, *record).is_ok();
        }
        answer.header_mut().set_tc(!is_whole && transport != Transport::Tcp);
        let mut additional = answer.additional();
        let hosts: HashSet<_> = records.iter().filter_map(Data::host).collect();
        // They only spare the client a question, so some may be missing.
        let _ = hosts.into_iter().try_for_each(|host| self.push_host(&mut additional, host));
        Ok(additional)
    }

    /// Returns up to `count` records in another order each time, so that clients spread, and whether these are
    /// all. It looks at no more services than it needs, from anywhere on.
    fn choose(&self, count: usize) -> (Vec<Data<'a>>, bool) {
        let Some(services) = self.zone.get(&self.name) else { return (Vec::new(), true) };
        let start = rand::random_range(0..=services.len());
        let services = services.clone().skip(start).chain(services.take(start));
        let records = services.filter_map(|service| Data::new(service, self.kind));
        let mut chosen: Vec<_> = records.take(count + 1).collect();
        let is_whole = chosen.len() <= count;
        chosen.truncate(count);
        // Members on one machine have the same address.
        let mut seen = HashSet::new();
        chosen.retain(|record| seen.insert(*record));
        chosen.shuffle(&mut rand::rng());
        (chosen, is_whole)
    }

    fn push(&self, answer: &mut AnswerBuilder<Target>, record: Data<'_>) -> Result<(), PushError> {
        match record {
            Data::Address(ip) => push_address(answer, &self.asked, ip),
            Data::Service { port, host } => match self.zone.absolute(host) {
                Some(host) => answer.push((&self.asked, TTL, Srv::new(0, 1, port, host))),
                None => Ok(()),
            },
        }
    }

    /// Writes the addresses of a host.
    fn push_host(
        &self,
        additional: &mut AdditionalBuilder<Target>,
        host: &str,
    ) -> Result<(), PushError> {
        let Some(name) = self.zone.absolute(host) else { return Ok(()) };
        let services = self.zone.get(host).into_iter().flatten();
        let addresses: HashSet<_> = services.map(|service| service.address.ip()).collect();
        addresses.into_iter().try_for_each(|ip| push_address(additional, &name, ip))
    }

    /// Writes that the name has no such record, or does not exist.
    fn push_negative(
        &self,
        mut answer: AnswerBuilder<Target>,
    ) -> Result<AdditionalBuilder<Target>, PushError> {
        if !self.name.is_empty() && self.zone.get(&self.name).is_none() {
            answer.header_mut().set_rcode(Rcode::NXDOMAIN);
        }
        let (origin, ttl) = (&self.zone.origin, Ttl::from_secs(TTL));
        let soa = (origin, TTL, Soa::new(origin, origin, Serial(1), ttl, ttl, ttl, ttl));
        if self.name.is_empty() && self.kind == Rtype::SOA {
            answer.push(soa)?;
            return Ok(answer.additional());
        }
        let mut authority = answer.authority();
        authority.push(soa)?;
        Ok(authority.additional())
    }
}

fn push_address(
    section: &mut impl RecordSectionBuilder<Target>,
    name: &Name<Vec<u8>>,
    ip: IpAddr,
) -> Result<(), PushError> {
    match ip {
        IpAddr::V4(ip) => section.push((name, TTL, A::new(ip))),
        IpAddr::V6(ip) => section.push((name, TTL, Aaaa::new(ip))),
    }
}
