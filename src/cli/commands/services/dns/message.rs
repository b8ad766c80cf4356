//! Decodes a query, and fills its response with as many records as fit.
//!
//! hickory parses the query and encodes each part of the response. This module joins the parts, because hickory would
//! encode each record again, and stops compressing names after 120. Invariant: a response that omits records for lack
//! of space is flagged as truncated, or logged if it went over TCP. This module must not know what a name means.

use super::records::InstanceRecords;
use super::zone::{Answer, Zone};
use crate::env::{Entropy as _, SystemEntropy};
use hickory_proto::op::{Edns, Header, HeaderCounts, Message, MessageType, Metadata, OpCode, Query, ResponseCode};
use hickory_proto::rr::{Name, Record, RecordType};
use hickory_proto::serialize::binary::{BinDecodable as _, BinEncodable as _};
use std::collections::BTreeSet;
use std::net::IpAddr;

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
    fn add_records(&mut self, zone: &Zone, question: &Query, local_address: IpAddr) -> ResponseCode {
        let Some(domain) = zone.find_domain(question) else { return ResponseCode::Refused };
        let registry = zone.registry.read();
        let code = match zone.look_up(&registry, domain, question, local_address) {
            Ok(answer) => {
                // A server that has an alias's target adds its records (RFC 1034, section 4.3.2).
                let look_up_target = |name: Name| {
                    let next = Query::query(name, question.query_type);
                    let wants_address = matches!(next.query_type, RecordType::A | RecordType::AAAA);
                    zone.look_up(&registry, zone.find_domain(&next).filter(|_| wants_address)?, &next, local_address)
                        .ok()
                };
                self.header.metadata.truncation = !self.add_chain(answer, zone.addresses_max, look_up_target);
                ResponseCode::NoError
            }
            Err(ResponseCode::NXDomain) => ResponseCode::NXDomain,
            Err(failure) => return failure,
        };
        self.header.metadata.authoritative = true;
        if self.header.counts.answers == 0 && !self.header.metadata.truncation {
            let has_room = domain.to_bytes().is_ok_and(|domain| self.push(&domain, &zone.soa));
            (self.header.counts.authorities, self.header.metadata.truncation) = (has_room.into(), !has_room);
        }
        code
    }

    /// Adds an answer, and follows its aliases. Returns whether all of it fits. Instances on one host share their
    /// record, because a set has no duplicates.
    fn add_chain<'a>(
        &mut self,
        mut answer: Answer<'a>,
        addresses_max: usize,
        look_up_target: impl Fn(Name) -> Option<Answer<'a>>,
    ) -> bool {
        let (mut seen, mut followed) = (BTreeSet::new(), BTreeSet::new());
        loop {
            let alias = match answer {
                Answer::Empty => return true,
                Answer::Single(body) => return self.push_answer(&body),
                Answer::Addresses(instances) => {
                    let mut chosen = shuffle(instances).filter(|one| seen.insert(&one.host)).take(addresses_max);
                    return chosen.all(|one| self.push_answer(&one.host));
                }
                Answer::Targets(instances) => {
                    return self.add_targets(shuffle(instances).filter(|one| seen.insert(&one.srv)));
                }
                Answer::Alias(instances) => shuffle(instances).next(),
            };
            let Some(alias) = alias.filter(|alias| followed.len() < ALIASES_MAX && followed.insert(&alias.host)) else {
                return true;
            };
            if !self.push_answer(&alias.host) {
                return false;
            }
            self.owner = alias.host[ALIAS_OFFSET..].into();
            answer = Name::from_bytes(&self.owner).ok().and_then(&look_up_target).unwrap_or(Answer::Empty);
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
