//! Decodes a query, and fills its response with as many records as fit.
//!
//! hickory parses the query and encodes each part of the response. This module joins the parts, because hickory would
//! encode each record again, and stops compressing names after 120. Invariant: a response that lacks an instance is
//! flagged as truncated, or logged if it went over TCP. This module must not know what a name means.

use super::records::InstanceRecords;
use super::zone::{Answer, Zone};
use crate::env::{Entropy as _, SystemEntropy};
use hickory_proto::op::{Edns, Header, HeaderCounts, Message, MessageType, Metadata, OpCode, Query, ResponseCode};
use hickory_proto::rr::{Record, RecordType};
use hickory_proto::serialize::binary::{BinDecodable as _, BinEncodable as _};
use std::collections::BTreeSet;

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
}

/// Returns `None` if the packet gets no response. Answering a response could start an endless exchange.
pub(super) fn respond(zone: &Zone, packet: &[u8], transport: Transport) -> Option<Vec<u8>> {
    let asked = Header::from_bytes(packet).ok().filter(|header| header.metadata.message_type == MessageType::Query)?;
    let header = Header { metadata: Metadata::response_from_request(&asked.metadata), counts: HeaderCounts::default() };
    let mut response = Response { header, bytes: Vec::with_capacity(1024), bytes_max: 0 };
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
        OpCode::Query => response.add_records(zone, question),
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
    fn add_records(&mut self, zone: &Zone, question: &Query) -> ResponseCode {
        let Some(domain) = zone.find_domain(question) else { return ResponseCode::Refused };
        let code = match zone.look_up(&zone.registry.read(), domain, question) {
            Ok(answer) => {
                self.header.metadata.truncation = !self.add_answer(answer);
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

    /// Returns whether all of it fits. Instances on one host share their record, because a set has no duplicates.
    fn add_answer(&mut self, answer: Answer<'_>) -> bool {
        let mut seen = BTreeSet::new();
        match answer {
            Answer::Empty => true,
            Answer::Single(body) => self.push_answer(&body),
            Answer::Alias(instances) => shuffle(instances).take(1).all(|one| self.push_answer(&one.host)),
            Answer::Addresses(instances) => {
                shuffle(instances).filter(|one| seen.insert(&one.host)).all(|one| self.push_answer(&one.host))
            }
            Answer::Targets(instances) => self.add_targets(shuffle(instances).filter(|one| seen.insert(&one.srv))),
        }
    }

    /// Addresses that do not fit are no truncation, because the client can ask for them (RFC 2181, section 9).
    fn add_targets<'a>(&mut self, instances: impl Iterator<Item = &'a InstanceRecords>) -> bool {
        let (mut targets, mut hosts) = (Vec::new(), BTreeSet::new());
        for instance in instances {
            let offset = self.bytes.len() + POINTER_TO_QUESTION.len() + TARGET_OFFSET;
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
        let has_room = self.push(&POINTER_TO_QUESTION, body);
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
