//! Turns an instance into DNS records. They are encoded when it registers, so that a query only has to copy them.
//! This module must not know queries or the store.

use hickory_proto::ProtoError;
use hickory_proto::rr::rdata::{CNAME, SRV};
use hickory_proto::rr::{Name, RData, Record, RecordType};
use hickory_proto::serialize::binary::{BinEncodable as _, BinEncoder, NameEncoding};
use serde_json::Value;
use std::net::IpAddr;
use tenure_client::Instance;

/// The target of an SRV record has its address in hexadecimal, as in Consul: `0a000007.addr.DOMAIN` is 10.0.0.7.
pub(super) const ADDRESS_LABEL: &str = "addr";
const LABEL_BYTES_MAX: usize = 63;
const PRIORITY: u16 = 1;
const DEFAULT_WEIGHT: u16 = 1;

/// A record as it is sent, but without the name at its start.
pub(super) type RecordBody = Box<[u8]>;

#[derive(Debug)]
pub(super) struct InstanceRecords {
    /// A, AAAA or CNAME.
    pub(super) host_type: RecordType,
    pub(super) host: RecordBody,
    pub(super) srv: RecordBody,
    /// In lower case.
    pub(super) tags: Vec<String>,
}

#[derive(Debug, Clone)]
pub(super) struct RecordBuilder {
    pub(super) domain: Name,
    pub(super) ttl: u32,
    pub(super) weight_factor: u16,
}

impl RecordBuilder {
    /// Returns `None` if the instance has no address, or none that DNS can carry. `warn` hears of what is left out.
    pub(super) fn build(&self, instance: &Instance, warn: impl Fn(String)) -> Option<InstanceRecords> {
        let (host, port, service) = (instance.host.as_deref()?, instance.port?, &instance.name);
        if !is_label(service) {
            warn(format!("leaving out the service {service}: its name must be at most 63 letters, digits, - and _"));
            return None;
        }
        let weight = instance.meta.get("weight").map_or(DEFAULT_WEIGHT, |weight| {
            format_meta(weight).trim().parse().unwrap_or_else(|_| {
                warn(format!("ignoring a weight of {service}: it must be a whole number from 0 to 65535"));
                DEFAULT_WEIGHT
            })
        });
        let mut tags = Vec::new();
        let listed = instance.meta.get("tags").map(format_meta).unwrap_or_default();
        for tag in listed.split(',').map(str::trim).filter(|tag| !tag.is_empty()) {
            if tag.split('.').all(is_label) {
                tags.push(tag.to_ascii_lowercase());
            } else {
                warn(format!("ignoring a tag of {service} that is not a DNS name: {tag:?}"));
            }
        }
        let encoded = self.encode(host, port, weight.saturating_mul(self.weight_factor), tags);
        encoded.inspect_err(|_| warn(format!("leaving out a host of {service} that is not a DNS name: {host}"))).ok()
    }

    fn encode(&self, host: &str, port: u16, weight: u16, tags: Vec<String>) -> Result<InstanceRecords, ProtoError> {
        let (data, target) = if let Ok(address) = host.trim_matches(['[', ']']).parse::<IpAddr>() {
            (RData::from(address), name_address(&self.domain, address)?)
        } else {
            let name = parse_name(host).ok_or("not a DNS name")?;
            (RData::CNAME(CNAME(name.clone())), name)
        };
        let srv = encode_body(RData::SRV(SRV::new(PRIORITY, weight, port, target)), self.ttl)?;
        Ok(InstanceRecords { host_type: data.record_type(), host: encode_body(data, self.ttl)?, srv, tags })
    }
}

/// Turns a value of an instance's `meta` into text. A list's items are joined with commas.
fn format_meta(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(format_meta).collect::<Vec<_>>().join(","),
        Value::Null => String::new(),
        other => other.to_string(),
    }
}

fn is_label(text: &str) -> bool {
    (1..=LABEL_BYTES_MAX).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b))
}

/// Returns the name in lower case.
pub(super) fn parse_name(text: &str) -> Option<Name> {
    let text = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
    if !text.split('.').all(is_label) {
        return None;
    }
    Name::from_labels(text.split('.').map(str::as_bytes)).ok()
}

pub(super) fn name_address(domain: &Name, address: IpAddr) -> Result<Name, ProtoError> {
    domain.prepend_label(ADDRESS_LABEL)?.prepend_label(format_address(address))
}

fn format_address(address: IpAddr) -> String {
    match address {
        IpAddr::V4(address) => format!("{:08x}", address.to_bits()),
        IpAddr::V6(address) => format!("{:032x}", address.to_bits()),
    }
}

pub(super) fn parse_address(label: &str) -> Option<IpAddr> {
    let bits = u128::from_str_radix(label, 16).ok()?;
    let address = if label.len() == 8 { IpAddr::V4(u32::try_from(bits).ok()?.into()) } else { IpAddr::V6(bits.into()) };
    (format_address(address) == label).then_some(address)
}

pub(super) fn encode_body(data: RData, ttl: u32) -> Result<RecordBody, ProtoError> {
    let mut bytes = Vec::new();
    let mut encoder = BinEncoder::new(&mut bytes);
    // A compressed name would point to a place in this buffer.
    encoder.set_name_encoding(NameEncoding::Uncompressed);
    Record::from_rdata(Name::root(), ttl, data).emit(&mut encoder)?;
    // Drop the placeholder name, which is encoded as one zero byte.
    Ok(bytes[1..].into())
}
