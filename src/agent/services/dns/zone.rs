//! Decides what a name means, and which records answer a question. The names are Consul's.
//!
//! Invariant: a name that has others below it is never NXDOMAIN, because resolvers take that to cover those too (RFC 8020).
//! This module must not know the format or the size of a message.

use super::records::{
    ADDRESS_LABEL, InstanceRecords, RecordBody, RecordBuilder, encode_body, name_address, parse_address, parse_name,
};
use super::registry::Registry;
use crate::args::Dns;
use hickory_proto::op::{Query, ResponseCode};
use hickory_proto::rr::rdata::{NS, SOA};
use hickory_proto::rr::{DNSClass, Name, RData, RecordType};
use parking_lot::RwLock;
use std::net::IpAddr;
use std::time::Duration;

const TTL_MAX: Duration = Duration::from_secs(24 * 3600);
/// Whatever the TTL, a resolver remembers a missing name for at most this many seconds.
const NEGATIVE_TTL_MAX: u32 = 5;
/// A name has at most 253 characters, and a service with its tag must fit in front.
const DOMAIN_BYTES_MAX: usize = 110;

#[derive(Debug)]
pub(super) struct Zone {
    /// The longest comes first.
    domains: Vec<Name>,
    ttl: u32,
    pub(super) addresses_max: usize,
    pub(super) soa: RecordBody,
    pub(super) registry: RwLock<Registry>,
}

/// The records of a name that exists.
#[derive(Debug)]
pub(super) enum Answer<'a> {
    Empty,
    Single(RecordBody),
    /// The `host` record of each.
    Addresses(Vec<&'a InstanceRecords>),
    /// The `host` record of any one.
    Alias(Vec<&'a InstanceRecords>),
    /// The `srv` record of each, with its address.
    Targets(Vec<&'a InstanceRecords>),
}

impl Zone {
    /// The targets of SRV records are in the first domain.
    pub(super) fn new(&Dns { ref domains, ttl, max_addresses, weight_factor, .. }: &Dns) -> Result<Self, String> {
        let seconds = u32::try_from(ttl.as_secs()).ok().filter(|_| ttl <= TTL_MAX && ttl.subsec_nanos() == 0);
        let ttl = seconds.ok_or("--ttl must be whole seconds, and at most 24h")?;
        let parse = |text: &String| {
            parse_name(text).filter(|_| text.len() <= DOMAIN_BYTES_MAX).ok_or_else(|| {
                format!("--domain {text:?} must be a DNS name of at most {DOMAIN_BYTES_MAX} characters, such as tenure")
            })
        };
        let mut domains = domains.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
        let domain = domains.first().ok_or("--domain needs a name")?.clone();
        // A name in Consul may include its data centre, which is `dc1` by default.
        if parse_name("consul").is_some_and(|consul| domains.contains(&consul)) {
            domains.extend(parse_name("dc1.consul"));
        }
        // Consul also takes `dc1.dc.consul`.
        let to_long_form =
            |name: &Name| parse_name(&(name.to_ascii().strip_suffix(".consul.")?.to_owned() + ".dc.consul"));
        domains.extend(Vec::from_iter(domains.iter().filter_map(to_long_form)));
        domains.sort_by_key(|domain| std::cmp::Reverse(domain.len()));

        // The serial number and the three intervals are for secondary servers, of which there are none.
        let negative_ttl = ttl.min(NEGATIVE_TTL_MAX);
        let soa = SOA::new(domain.clone(), domain.clone(), 1, 3600, 600, 86_400, negative_ttl);
        let soa = encode_body(RData::SOA(soa), negative_ttl).map_err(|error| error.to_string())?;
        let registry = RwLock::new(Registry::new(RecordBuilder { domain, ttl, weight_factor }));
        Ok(Self { domains, ttl, addresses_max: max_addresses.map_or(usize::MAX, usize::from), soa, registry })
    }

    /// Returns the domain that the question is for, or `None` if it must be refused.
    pub(super) fn find_domain(&self, question: &Query) -> Option<&Name> {
        if question.query_class != DNSClass::IN || matches!(question.query_type, RecordType::AXFR | RecordType::IXFR) {
            return None;
        }
        self.domains.iter().find(|domain| domain.zone_of(&question.name))
    }

    /// `local_address` is where the client has reached this server.
    pub(super) fn look_up<'a>(
        &self,
        registry: &'a Registry,
        domain: &Name,
        question: &Query,
        local_address: IpAddr,
    ) -> Result<Answer<'a>, ResponseCode> {
        let (name, wanted) = (question.name.to_lowercase(), question.query_type);
        let labels = name.iter().take(name.iter().len() - domain.iter().len()).map(str::from_utf8);
        let labels: Vec<&str> = labels.collect::<Result<_, _>>().map_err(|_| ResponseCode::NXDomain)?;
        match labels[..] {
            [] if wanted == RecordType::SOA => Ok(Answer::Single(self.soa.clone())),
            [] if wanted == RecordType::NS => name_address(domain, local_address.to_canonical())
                .and_then(|server| encode_body(RData::NS(NS(server)), self.ttl))
                .map(Answer::Single)
                .map_err(|_| ResponseCode::ServFail),
            [] | ["service" | "dc" | ADDRESS_LABEL] => Ok(Answer::Empty),
            [address, ADDRESS_LABEL] => {
                let data = RData::from(parse_address(address).ok_or(ResponseCode::NXDomain)?);
                if wanted != data.record_type() && wanted != RecordType::ANY {
                    return Ok(Answer::Empty);
                }
                encode_body(data, self.ttl).map(Answer::Single).map_err(|_| ResponseCode::ServFail)
            }
            // `_web._tcp` selects all instances (RFC 2782), and `_web._blue` those with that tag.
            [service, tag] | [service, tag, "service"] if service.starts_with('_') && tag.starts_with('_') => {
                match look_up_service(registry, &service[1..], if tag == "_tcp" { "" } else { &tag[1..] }, wanted)? {
                    // A resolver that has cached a CNAME would follow it for SRV records too.
                    Answer::Alias(_) => Ok(Answer::Empty),
                    answer => Ok(answer),
                }
            }
            [tag] if tag.starts_with('_') => Ok(Answer::Empty),
            // This is the parent of such names, unless a service has that name.
            [tag, "service"] if tag.starts_with('_') => {
                look_up_service(registry, tag, "", wanted).or(Ok(Answer::Empty))
            }
            [ref tag @ .., service, "service"] => look_up_service(registry, service, &tag.join("."), wanted),
            _ => Err(ResponseCode::NXDomain),
        }
    }
}

/// An empty `tag` selects all instances.
fn look_up_service<'a>(
    registry: &'a Registry,
    service: &str,
    tag: &str,
    wanted: RecordType,
) -> Result<Answer<'a>, ResponseCode> {
    let mut instances = registry.find_instances(service)?;
    if !tag.is_empty() {
        // The tag `v1.4` makes `4` a parent name.
        let suffix = format!(".{tag}");
        let is_parent = instances.iter().flat_map(|instance| &instance.tags).any(|own| own.ends_with(&suffix));
        instances.retain(|instance| instance.tags.iter().any(|own| own == tag));
        if instances.is_empty() {
            return if is_parent { Ok(Answer::Empty) } else { Err(registry.explain_absence(service)) };
        }
    }

    let has_host_name = |instance: &&InstanceRecords| instance.host_type == RecordType::CNAME;
    Ok(match wanted {
        RecordType::SRV => Answer::Targets(instances),
        RecordType::A | RecordType::AAAA | RecordType::CNAME | RecordType::ANY
            if instances.iter().all(has_host_name) =>
        {
            Answer::Alias(instances)
        }
        RecordType::A | RecordType::AAAA | RecordType::ANY => {
            // A CNAME cannot stand beside addresses.
            if instances.iter().any(has_host_name) {
                registry.warn_once(&format!(
                    "{service} mixes IP addresses and host names; only SRV records have the names"
                ));
            }
            instances.retain(|one| one.host_type == wanted || (wanted == RecordType::ANY && !has_host_name(one)));
            Answer::Addresses(instances)
        }
        _ => Answer::Empty,
    })
}
