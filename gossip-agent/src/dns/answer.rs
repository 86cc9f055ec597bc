//! Builds the responses to DNS queries.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;

use domain::base::iana::{Class, Opcode, OptRcode, Rcode, Rtype};
use domain::base::message_builder::{
    AdditionalBuilder, AnswerBuilder, PushError, RecordSectionBuilder,
};
use domain::base::opt::{Opt, OptRecord};
use domain::base::wire::ParseError;
use domain::base::{Message, MessageBuilder, Name, Serial, StaticCompressor, ToName, Ttl};
use domain::rdata::{A, Aaaa, Ns, Soa, Srv};

use super::records::{Record, Service};
use super::zone::Zone;

/// The TTL of all records, in seconds. It is short so that caches drop dead members quickly.
const TTL: u32 = 1;

/// The datagram size that every client accepts (RFC 1035).
const MIN_UDP_LEN: u16 = 512;

/// Largest datagram to another machine. A longer one may be fragmented, and would amplify spoofed queries further.
const MAX_UDP_LEN: u16 = 1_232;

/// Largest datagram to this machine. macOS and FreeBSD send at most 9,216 bytes by default.
const MAX_LOCAL_UDP_LEN: u16 = if cfg!(target_os = "linux") { 65_507 } else { 8_192 };

/// Length of the EDNS OPT record.
const EDNS_LEN: usize = 11;

/// Minimum length of a record in an answer.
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
        let offered = offered.unwrap_or_default().max(MIN_UDP_LEN);
        match self {
            Self::Udp => offered.min(MAX_UDP_LEN),
            Self::LocalUdp => offered.min(MAX_LOCAL_UDP_LEN),
            Self::Tcp => u16::MAX,
        }
    }
}

type Buffer = StaticCompressor<Vec<u8>>;

/// Returns the response to a message, or `None` if the message is not a query.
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
    let Ok(mut builder) = MessageBuilder::from_target(Buffer::new(Vec::new()));
    builder.set_push_limit(usize::from(size) - EDNS_LEN + 1);
    builder.header_mut().set_cd(query.header().cd());
    let answer = builder.start_answer(query, code.rcode()).ok()?;
    let mut answer = match question {
        Ok(question) => question.answer(answer, transport).ok()?,
        Err(_) => answer.additional(),
    };
    if let Some(edns) = edns {
        answer.clear_push_limit();
        let written = answer.opt(|opt| {
            opt.set_udp_payload_size(MAX_UDP_LEN);
            opt.set_dnssec_ok(edns.dnssec_ok());
            opt.set_rcode(OptRcode::from_parts(opt.rcode().rcode(), code.ext()));
            Ok(())
        });
        written.ok()?;
    }
    Some(answer.finish().into_target())
}

/// Returns the query's EDNS OPT record, if it has one.
fn edns(query: &Message<[u8]>) -> Result<Option<OptRecord<&[u8]>>, ParseError> {
    let mut records = query.additional()?.limit_to::<Opt<_>>();
    let first = records.next().transpose()?;
    match records.next() {
        None => Ok(first.map(OptRecord::from_record)),
        Some(_) => Err(ParseError::form_error("a second OPT record")),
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
        let is_transfer = [Rtype::AXFR, Rtype::IXFR].contains(&question.qtype());
        if is_transfer || ![Class::IN, Class::ANY].contains(&question.qclass()) {
            return Err(OptRcode::REFUSED);
        }
        let asked: Name<Vec<u8>> = question.qname().to_name();
        let name = asked.clone().strip_suffix(&zone.origin).map_err(|_| OptRcode::REFUSED)?;
        let name = name.to_string().to_ascii_lowercase();
        if !zone.can_answer(&name) {
            return Err(OptRcode::SERVFAIL);
        }
        Ok(Self { zone, asked, name, kind: question.qtype() })
    }

    /// Writes the records at the name, or that there are none.
    fn answer(
        &self,
        mut answer: AnswerBuilder<Buffer>,
        transport: Transport,
    ) -> Result<AdditionalBuilder<Buffer>, PushError> {
        answer.header_mut().set_aa(true);
        let mut targets = Targets::default();
        let records = self.records(answer.push_limit().unwrap_or_default());
        let written = records.into_iter().try_for_each(|record| match record {
            Record::Address(ip) => push_address(&mut answer, &self.asked, *ip),
            Record::Service(service) => self.push_service(&mut answer, service, &mut targets),
            Record::NameServer => answer.push((&self.asked, TTL, Ns::new(&self.zone.origin))),
            Record::Soa => push_soa(&mut answer, &self.zone.origin),
        });
        if written.is_ok() && answer.counts().ancount() == 0 {
            return self.push_negative(answer);
        }
        answer.header_mut().set_tc(written.is_err() && transport != Transport::Tcp);
        let mut additional = answer.additional();
        // Additional records only save the client a query, so any that do not fit are omitted.
        let mut addresses = targets.addresses.iter();
        let _ = addresses.try_for_each(|(name, ip)| push_address(&mut additional, name, *ip));
        Ok(additional)
    }

    /// Returns all records that match, or more of them than fit into `size` bytes.
    fn records(&self, size: usize) -> Vec<&'a Record> {
        let kinds: &[Rtype] = match self.kind {
            Rtype::ANY => &[Rtype::A, Rtype::AAAA, Rtype::SOA, Rtype::NS],
            kind => &[kind],
        };
        let sample = |&kind| self.zone.sample(&self.name, kind, size.div_ceil(MIN_RECORD_LEN));
        kinds.iter().flat_map(sample).collect()
    }

    /// Writes an SRV record, and notes its target.
    fn push_service(
        &self,
        answer: &mut AnswerBuilder<Buffer>,
        service: &Service,
        targets: &mut Targets,
    ) -> Result<(), PushError> {
        let Some(target) = self.zone.target(service) else { return Ok(()) };
        let port = service.address.port();
        // Members with different names may fall back to the same address name.
        if targets.services.insert((target.clone(), port)) {
            answer.push((&self.asked, TTL, Srv::new(0, 1, port, &target)))?;
            targets.addresses.insert(target, service.address.ip());
        }
        Ok(())
    }

    /// Writes a NODATA or NXDOMAIN response.
    fn push_negative(
        &self,
        mut answer: AnswerBuilder<Buffer>,
    ) -> Result<AdditionalBuilder<Buffer>, PushError> {
        if !self.zone.contains(&self.name) {
            answer.header_mut().set_rcode(Rcode::NXDOMAIN);
        }
        let mut authority = answer.authority();
        push_soa(&mut authority, &self.zone.origin)?;
        Ok(authority.additional())
    }
}

/// The SRV targets of an answer.
#[derive(Default)]
struct Targets {
    /// Each with the port of a record.
    services: HashSet<(Name<Vec<u8>>, u16)>,
    addresses: HashMap<Name<Vec<u8>>, IpAddr>,
}

fn push_soa(
    section: &mut impl RecordSectionBuilder<Buffer>,
    origin: &Name<Vec<u8>>,
) -> Result<(), PushError> {
    let ttl = Ttl::from_secs(TTL);
    section.push((origin, TTL, Soa::new(origin, origin, Serial(1), ttl, ttl, ttl, ttl)))
}

fn push_address(
    section: &mut impl RecordSectionBuilder<Buffer>,
    name: &Name<Vec<u8>>,
    ip: IpAddr,
) -> Result<(), PushError> {
    match ip {
        IpAddr::V4(ip) => section.push((name, TTL, A::new(ip))),
        IpAddr::V6(ip) => section.push((name, TTL, Aaaa::new(ip))),
    }
}
