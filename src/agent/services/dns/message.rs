//! Decodes a query, and fills its response with as many records as fit.
//!
//! hickory parses the query and encodes each part of the response. This module joins the parts, because hickory would
//! encode each record again, and stops compressing names after 120. Invariant: a response that omits records for lack
//! of space is flagged as truncated, or logged if it went over TCP. This module must not know what a name means.

use super::records::InstanceRecords;
use super::zone::{Answer, Zone};
use hickory_proto::op::{Edns, Header, HeaderCounts, Message, MessageType, Metadata, OpCode, Query, ResponseCode};
use hickory_proto::rr::{Name, Record, RecordType};
use hickory_proto::serialize::binary::{BinDecodable as _, BinEncodable as _};
use std::collections::BTreeSet;
use std::net::IpAddr;
use tenure_env::{Entropy as _, SystemEntropy};

/// HAProxy does not fall back to TCP, and can be set to accept this much.
const UDP_BYTES_MAX: u16 = 8192;
/// The size of a query that we say we accept.
const ADVERTISED_BYTES: u16 = 1232;
const HEADER_BYTES: usize = 12;
/// A name can be a pointer to an earlier one: these two bits, and a 14-bit offset (RFC 1035, section 4.1.4).
const POINTER_BITS: u16 = 0xC000;
/// The question follows the header.
const POINTER_TO_QUESTION: [u8; 2] = (POINTER_BITS | 12).to_be_bytes();
/// In the body of an SRV record, the target follows the type, class, TTL, length, priority, weight and port.
const TARGET_OFFSET: usize = 16;
/// In the body of a CNAME record, the name follows the type, class, TTL and length.
const ALIAS_OFFSET: usize = 10;
/// The longest chain of CNAME records that is followed.
const ALIASES_MAX: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Transport {
    Udp,
    Tcp,
}

struct Response {
    header: Header,
    /// It begins with room for the header.
    bytes: Vec<u8>,
    bytes_max: usize,
    /// The encoded name of the next answers.
    owner: Vec<u8>,
}

/// What the last name of a chain of aliases has.
enum ChainEnd {
    /// Its records are in the response, or the client has to ask for them.
    Answered,
    /// No records. The code says whether the name exists, or why that is not known.
    Nothing(ResponseCode),
    Truncated,
}

impl ChainEnd {
    fn from_fit(has_room: bool) -> Self {
        if has_room { Self::Answered } else { Self::Truncated }
    }
}

/// Returns `None` if the packet gets no response. Answering a response could start an endless exchange.
pub(super) fn respond(zone: &Zone, packet: &[u8], transport: Transport, local_address: IpAddr) -> Option<Vec<u8>> {
    let asked = Header::from_bytes(packet).ok().filter(|header| header.metadata.message_type == MessageType::Query)?;
    let header = Header { metadata: Metadata::response_from_request(&asked.metadata), counts: HeaderCounts::default() };
    let mut response =
        Response { header, bytes: Vec::with_capacity(1024), bytes_max: 0, owner: POINTER_TO_QUESTION.into() };
    response.bytes.resize(HEADER_BYTES, 0);
    let Some(query) = Message::from_vec(packet).ok().filter(|query| query.queries.len() == 1) else {
        return response.finish(ResponseCode::FormErr);
    };
    let question = &query.queries[0];
    response.bytes.extend(question.to_bytes().ok()?);
    response.header.counts.queries = 1;

    let edns = query.edns.as_ref().and_then(encode_edns).unwrap_or_default();
    let limit = if transport == Transport::Udp { query.max_payload().min(UDP_BYTES_MAX) } else { u16::MAX };
    response.bytes_max = usize::from(limit) - edns.len();
    let code = match query.metadata.op_code {
        _ if query.version() > 0 => ResponseCode::BADVERS,
        OpCode::Query => response.add_records(zone, question, local_address),
        _ => ResponseCode::NotImp,
    };
    if response.header.metadata.truncation && transport == Transport::Tcp {
        // The client has nothing to fall back to, and Prometheus would discard the whole answer.
        response.header.metadata.truncation = false;
        let (name, kind) = (question.name.to_lowercase(), question.query_type);
        zone.registry
            .read()
            .warn_once(&format!("{name} has too many {kind} records for TCP; answering with a random part"));
    }
    response.header.counts.additionals += u16::from(!edns.is_empty());
    response.bytes.extend(edns);
    response.finish(code)
}

fn encode_edns(asked: &Edns) -> Option<Vec<u8>> {
    let mut own = Edns::new();
    own.set_max_payload(ADVERTISED_BYTES).set_dnssec_ok(asked.flags().dnssec_ok);
    if asked.version() > 0 {
        own.set_rcode_high(ResponseCode::BADVERS.high());
    }
    Record::from(&own).to_bytes().ok()
}

/// Draws the items lazily, because a large service has far more than a response can hold.
fn shuffle<T>(mut items: Vec<T>) -> impl Iterator<Item = T> {
    std::iter::from_fn(move || {
        let index = SystemEntropy.next_u64().checked_rem(items.len() as u64)?;
        Some(items.swap_remove(index.try_into().ok()?))
    })
}

impl Response {
    /// After an alias, the code is that of the last name, and the flag for authority that of the first (RFC 6604).
    fn add_records(&mut self, zone: &Zone, question: &Query, local_address: IpAddr) -> ResponseCode {
        let Some(mut domain) = zone.find_domain(question) else { return ResponseCode::Refused };
        let registry = zone.registry.read();
        let first = zone.look_up(&registry, domain, question, local_address);
        self.header.metadata.authoritative = matches!(first, Ok(_) | Err(ResponseCode::NXDomain));
        // A server that has an alias's target adds its records (RFC 1034, section 4.3.2).
        let look_up_target = |name: Name| {
            let next = Query::query(name, question.query_type);
            let wants_address = matches!(next.query_type, RecordType::A | RecordType::AAAA);
            domain = zone.find_domain(&next).filter(|_| wants_address)?;
            // Another server may have the rest of the domain, such as Consul's names of nodes.
            let label = next.name.iter().nth_back(domain.iter().len());
            let is_service = label.is_some_and(|label| label.eq_ignore_ascii_case(b"service"));
            Some(zone.look_up(&registry, domain, &next, local_address)).filter(|found| is_service || found.is_ok())
        };
        match self.add_chain(first, zone.addresses_max, look_up_target) {
            ChainEnd::Answered => {}
            ChainEnd::Truncated => self.header.metadata.truncation = true,
            // The SOA record tells a resolver that it need not ask again (RFC 2308).
            ChainEnd::Nothing(code @ (ResponseCode::NoError | ResponseCode::NXDomain)) => {
                let has_room = domain.to_bytes().is_ok_and(|domain| self.push(&domain, &zone.soa));
                (self.header.counts.authorities, self.header.metadata.truncation) = (has_room.into(), !has_room);
                return code;
            }
            ChainEnd::Nothing(failure) => return failure,
        }
        ResponseCode::NoError
    }

    /// Adds an answer, and follows its aliases. Instances on one host share their record, because a set has no
    /// duplicates. `look_up_target` returns `None` for a name that the client has to look up.
    fn add_chain<'a>(
        &mut self,
        mut answer: Result<Answer<'a>, ResponseCode>,
        addresses_max: usize,
        mut look_up_target: impl FnMut(Name) -> Option<Result<Answer<'a>, ResponseCode>>,
    ) -> ChainEnd {
        let (mut seen, mut followed) = (BTreeSet::new(), BTreeSet::new());
        loop {
            let alias = match answer {
                Err(code) => return ChainEnd::Nothing(code),
                Ok(Answer::Single(body)) => return ChainEnd::from_fit(self.push_answer(&body)),
                Ok(Answer::Addresses(instances)) if !instances.is_empty() => {
                    let mut chosen = shuffle(instances).filter(|one| seen.insert(&one.host)).take(addresses_max);
                    return ChainEnd::from_fit(chosen.all(|one| self.push_answer(&one.host)));
                }
                Ok(Answer::Empty | Answer::Addresses(_)) => return ChainEnd::Nothing(ResponseCode::NoError),
                Ok(Answer::Targets(instances)) => {
                    let distinct = shuffle(instances).filter(|one| seen.insert(&one.srv));
                    return ChainEnd::from_fit(self.add_targets(distinct));
                }
                Ok(Answer::Alias(instances)) => shuffle(instances).next(),
            };
            let Some(alias) = alias.filter(|_| followed.len() < ALIASES_MAX) else { return ChainEnd::Answered };
            // A loop is an error (RFC 1034, section 3.6.2).
            if !followed.insert(&alias.host) {
                return ChainEnd::Nothing(ResponseCode::ServFail);
            }
            if !self.push_answer(&alias.host) {
                return ChainEnd::Truncated;
            }
            self.owner = alias.host[ALIAS_OFFSET..].into();
            let Some(next) = Name::from_bytes(&self.owner).ok().and_then(&mut look_up_target) else {
                return ChainEnd::Answered;
            };
            answer = next;
        }
    }

    /// Addresses that do not fit are no truncation, because the client can ask for them (RFC 2181, section 9).
    fn add_targets<'a>(&mut self, instances: impl Iterator<Item = &'a InstanceRecords>) -> bool {
        let (mut targets, mut hosts) = (Vec::new(), BTreeSet::new());
        for instance in instances {
            let offset = self.bytes.len() + self.owner.len() + TARGET_OFFSET;
            if !self.push_answer(&instance.srv) {
                return false;
            }
            if instance.host_type != RecordType::CNAME && hosts.insert(&instance.host) {
                targets.push((offset, instance));
            }
        }
        for (offset, InstanceRecords { host, srv, .. }) in targets {
            let has_room = match u16::try_from(offset) {
                Ok(offset) if offset & POINTER_BITS == 0 => self.push(&(POINTER_BITS | offset).to_be_bytes(), host),
                _ => self.push(&srv[TARGET_OFFSET..], host),
            };
            self.header.counts.additionals += u16::from(has_room);
        }
        true
    }

    fn push_answer(&mut self, body: &[u8]) -> bool {
        let owner = std::mem::take(&mut self.owner);
        let has_room = self.push(&owner, body);
        self.owner = owner;
        self.header.counts.answers += u16::from(has_room);
        has_room
    }

    /// Appends a record if there is room, and returns whether there was.
    fn push(&mut self, name: &[u8], body: &[u8]) -> bool {
        let has_room = self.bytes.len() + name.len() + body.len() <= self.bytes_max;
        if has_room {
            self.bytes.extend_from_slice(name);
            self.bytes.extend_from_slice(body);
        }
        has_room
    }

    fn finish(mut self, code: ResponseCode) -> Option<Vec<u8>> {
        self.header.metadata.response_code = code;
        self.bytes[..HEADER_BYTES].copy_from_slice(&self.header.to_bytes().ok()?);
        Some(self.bytes)
    }
}
