//! Reads a stored instance as the client libraries do, and writes it for programs and for Prometheus.
//!
//! Invariant: an entry is an instance here exactly if `tenure discover` lists it, unless its address alone is larger than
//! an instance may be. This module must not know requests.

use crate::json::{Members, Node, Value, Writer, parse};
use std::borrow::Cow;
use std::collections::BTreeSet;
use tenure_dial::internal::service_names::{Address, INSTANCE_BYTES_MAX, InstanceName, RESOLVER_FIELD, is_plain_word};

pub(super) struct Instance<'a> {
    pub(super) name: InstanceName,
    pub(super) address: Option<Address>,
    node: Option<Cow<'a, str>>,
    /// Always an object.
    meta: Option<Node<'a>>,
    /// The value was written as a plain key and exceeds the limit, so `node` and `meta` are left out.
    is_oversized: bool,
    is_masked: bool,
}

impl<'a> Instance<'a> {
    pub(super) fn from_name(name: InstanceName) -> Self {
        Self { name, address: None, node: None, meta: None, is_oversized: false, is_masked: false }
    }

    pub(super) fn masked(name: InstanceName) -> Self {
        Self { is_masked: true, ..Self::from_name(name) }
    }

    /// Returns `None` if the entry is no instance. A value that is not a JSON object is just the address.
    pub(super) fn from_entry(key: &[u8], value: &'a [u8]) -> Option<Self> {
        let mut instance = Self::from_name(InstanceName::from_key(key)?);
        instance.is_oversized = value.len() > INSTANCE_BYTES_MAX;
        let text = str::from_utf8(value).ok()?.trim();
        let parsed = text.starts_with('{').then(|| parse(text.as_bytes()).ok()).flatten();
        let Some(Node { value: Value::Object(fields), .. }) = parsed else {
            return Some(Self { address: Some(parse_address(text)?), ..instance });
        };
        let mut resolver_address = None;
        for (name, field) in fields {
            match (&*name, field.value) {
                ("address", Value::String(text)) => instance.address = Some(parse_address(&text)?),
                ("address", Value::Null) => {}
                ("address", _) => return None,
                (RESOLVER_FIELD, Value::String(text)) => resolver_address = Some(text),
                _ if instance.is_oversized => {}
                ("node", Value::String(text)) => instance.node = Some(text).filter(|text| is_plain_word(text)),
                ("meta", value @ Value::Object(_)) => instance.meta = Some(Node { value, raw: field.raw }),
                _ => {}
            }
        }
        instance.address = instance.address.or_else(|| parse_address(&resolver_address?));
        Some(instance)
    }

    fn list_meta(&self) -> Members<'a> {
        match &self.meta {
            Some(Node { value: Value::Object(fields), .. }) => fields.clone(),
            _ => Members::default(),
        }
    }

    /// Letter case does not matter, as in DNS.
    pub(super) fn has_tag(&self, wanted: &[u8]) -> bool {
        let tags = self.list_meta().find(|(name, _)| name == "tags").map(|(_, tags)| format_meta(tags));
        tags.is_some_and(|tags| tags.split(',').any(|tag| tag.trim().as_bytes().eq_ignore_ascii_case(wanted)))
    }

    pub(super) fn write_fields(&self, json: &mut Writer) {
        json.write_string("name", &self.name.service);
        json.write_string("instance", &self.name.instance);
        if let Some(address) = &self.address {
            json.write_string("address", address.as_str());
            json.write_string("host", &address.host);
            json.write_u64("port", address.port.into());
        }
        if let Some(node) = &self.node {
            json.write_string("node", node);
        }
        json.write_raw_json("meta", self.meta.as_ref().map_or(b"{}", |meta| meta.raw));
        if self.is_oversized {
            json.write_bool("oversized", true);
        }
        if self.is_masked {
            json.write_bool("secret", true);
        }
    }

    /// Writes a target group of `http_sd_configs`, or nothing for an instance without an address.
    pub(super) fn write_prometheus_target(&self, json: &mut Writer, absence_reason: Option<&str>) {
        let Some(address) = &self.address else { return };
        json.begin_object();
        json.write_field_name("targets");
        json.begin_array();
        json.write_string_item(&format!("{}:{}", address.host, address.port));
        json.end_array();
        json.write_field_name("labels");
        json.begin_object();
        // Any other address leaves the choice to the job, whose metrics may have TLS although the service has none.
        if address.scheme.as_deref().is_some_and(|scheme| scheme.eq_ignore_ascii_case("https")) {
            json.write_string("__scheme__", "https");
        }
        json.write_string("__meta_tenure_service", &self.name.service);
        json.write_string("__meta_tenure_instance", &self.name.instance);
        json.write_string("__meta_tenure_address", address.as_str());
        if let Some(node) = &self.node {
            json.write_string("__meta_tenure_node", node);
        }
        if let Some(reason) = absence_reason {
            json.write_string("__meta_tenure_absent", reason);
        }
        if self.is_oversized {
            json.write_string("__meta_tenure_oversized", "true");
        }
        let mut written = BTreeSet::new();
        for (name, value) in self.list_meta() {
            // One invalid label name would make Prometheus refuse the whole list.
            let label = format!("__meta_tenure_meta_{}", name.replace(|c: char| !c.is_ascii_alphanumeric(), "_"));
            if written.insert(label.clone()) {
                json.write_string(&label, &format_meta(value));
            }
        }
        json.end_object();
        json.end_object();
    }
}

fn parse_address(text: &str) -> Option<Address> {
    (text.len() <= INSTANCE_BYTES_MAX).then(|| text.parse().ok())?
}

/// Turns a value of an instance's `meta` into text. A list's items are joined with commas.
fn format_meta(node: Node<'_>) -> Cow<'_, str> {
    match node.value {
        Value::String(text) => text,
        Value::Null => Cow::Borrowed(""),
        Value::Array(items) => items.map(format_meta).collect::<Vec<_>>().join(",").into(),
        _ => String::from_utf8_lossy(node.raw),
    }
}
