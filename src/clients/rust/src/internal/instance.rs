//! How a service instance is stored: as the key `services/NAME/INSTANCE` with a JSON value.

use serde::Serialize;
use serde_json::{Map, Value};
pub use tenure_dial::internal::service_names::{
    ALLOWED_NAME_CHARS, Address, InstanceName, RESOLVER_FIELD, SERVICES_PREFIX, is_plain_word,
};

/// The last part of the key in which `--rolling` keeps its record. No instance can have this name.
pub const ROLLOUT_RECORD: &str = "@rollout";

/// A registered instance of a service.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Instance {
    /// The name of the service: `web` for `web/1`.
    pub name: String,
    /// The name of the instance: `1` for `web/1`.
    pub instance: String,
    /// The address as it was registered, such as `http://10.0.0.7:8080`. Other clients may register without one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// The host of the address. An IPv6 address includes its brackets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The port of the address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The host that it was registered on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The metadata that it was registered with.
    pub meta: Map<String, Value>,
}

#[doc(hidden)]
impl Instance {
    /// Builds the JSON value that a registration stores.
    pub(crate) fn encode_value(address: Option<&Address>, node: &str, meta: &[(String, String)]) -> String {
        let mut value = Map::new();
        value.extend(address.map(|address| ("address".to_owned(), address.to_string().into())));
        value.extend(
            address.map(|Address { host, port, .. }| (RESOLVER_FIELD.to_owned(), format!("{host}:{port}").into())),
        );
        value.insert("node".to_owned(), node.into());
        let meta: Map<String, Value> = meta.iter().map(|(name, text)| (name.clone(), text.as_str().into())).collect();
        if !meta.is_empty() {
            value.insert("meta".to_owned(), meta.into());
        }
        Value::Object(value).to_string()
    }

    /// Returns an encoded value without the field for resolvers, or `None` if it has none.
    pub(crate) fn remove_resolver_field(value: &str) -> Option<String> {
        let mut fields: Map<String, Value> = serde_json::from_str(value).ok()?;
        fields.remove(RESOLVER_FIELD)?;
        Some(Value::Object(fields).to_string())
    }

    /// Parses a stored entry. Other programs may write these keys too, so a bare address is also accepted.
    pub fn from_entry(key: &[u8], value: &[u8]) -> Result<Self, String> {
        let name = InstanceName::from_key(key)
            .ok_or(format!("its name is not NAME/INSTANCE, each of {ALLOWED_NAME_CHARS}"))?;
        let text = std::str::from_utf8(value).map_err(|_| "its value is not text".to_owned())?.trim();
        let mut value = match serde_json::from_str(text) {
            Ok(Value::Object(value)) => value,
            _ => Map::from_iter([("address".to_owned(), text.into())]),
        };
        let address = match value.remove("address") {
            Some(Value::String(text)) => Some(text.parse::<Address>().map_err(|why| format!("its address: {why}"))?),
            Some(Value::Null) | None => value.get(RESOLVER_FIELD).and_then(|text| text.as_str()?.parse().ok()),
            Some(_) => return Err("its address is not text".to_owned()),
        };
        let node =
            value.remove("node").and_then(|node| node.as_str().filter(|node| is_plain_word(node)).map(str::to_owned));
        let meta = match value.remove("meta") {
            Some(Value::Object(meta)) => meta,
            _ => Map::new(),
        };
        Ok(Self {
            name: name.service,
            instance: name.instance,
            host: address.as_ref().map(|address| address.host.clone()),
            port: address.as_ref().map(|address| address.port),
            address: address.map(|address| address.to_string()),
            node,
            meta,
        })
    }

    pub fn format_meta(&self) -> String {
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let pairs: Vec<String> = self.meta.iter().map(|(name, value)| format!("{name}={}", text(value))).collect();
        pairs.join(" ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_a_service_and_an_instance() {
        let name: InstanceName = "web/10.0.0.7:8080".parse().unwrap();
        assert_eq!((name.service.as_str(), name.instance.as_str()), ("web", "10.0.0.7:8080"));
        assert_eq!(name.store_key(), "services/web/10.0.0.7:8080");
        for wrong in ["web", "web/", "/1", "a/b/c", "web/a b", "web/..", "we;b/1", "web/1\n", ""] {
            assert!(wrong.parse::<InstanceName>().is_err(), "{wrong:?}");
        }
        assert_eq!(
            (InstanceName::parse_service("web/"), InstanceName::parse_service("web")),
            (Ok("web".to_owned()), Ok("web".to_owned()))
        );
        assert!(InstanceName::parse_service("web/1").is_err() && InstanceName::parse_service("").is_err());
    }

    #[test]
    fn addresses_have_a_host_and_a_port() {
        for (text, host, port, path) in [
            ("http://10.0.0.7:8080", "10.0.0.7", 8080, ""),
            ("10.0.0.7:5432", "10.0.0.7", 5432, ""),
            ("https://db1.example/a?b=c", "db1.example", 443, "/a?b=c"),
            ("http://[::1]", "[::1]", 80, ""),
            ("tcp://[fe80::7]:22", "[fe80::7]", 22, ""),
        ] {
            let address: Address = text.parse().unwrap();
            assert_eq!((address.host.as_str(), address.port, address.path.as_str()), (host, port, path), "{text}");
            assert_eq!(address.to_string(), text);
        }
        for wrong in ["", "host", "tcp://host", "host:0", "host:99999", ":80", "::1:80", "http://a b", "h:1;", "u@h:1"]
        {
            assert!(wrong.parse::<Address>().is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn wildcards_are_no_address_of_an_instance() {
        let ipv4 = ["0.0.0.0", "0", "0.0", "000.0.00.0", "0x0", "0X00.0x", "0.0.0.0."];
        let ipv6 = ["[::]", "[0:0:0:0:0:0:0:0]", "[::0.0.0.0]", "[::ffff:0.0.0.0]", "[0:0:0:0:0:FFFF::]"];
        for host in ipv4.into_iter().chain(ipv6) {
            let text = format!("http://{host}:80/a");
            assert!(text.parse::<Address>().unwrap_err().contains("is a wildcard"), "{host}");
            assert_eq!(Address::parse_allowing_wildcard(&text).unwrap().host, host);
            assert!(Instance::from_entry(b"services/web/1", text.as_bytes()).is_err(), "{host}");
            let from_etcd = format!(r#"{{"Addr":"{host}:80"}}"#);
            assert_eq!(Instance::from_entry(b"services/web/1", from_etcd.as_bytes()).unwrap().address, None);
        }
        for host in ["10.0.0.0", "0.0.0.1", "0.0.0.0.0", "0.example", "0x0a", "[::1]", "[ffff::]", "[::ffff:0]"] {
            assert!(format!("{host}:80").parse::<Address>().is_ok(), "{host}");
        }
    }

    #[test]
    fn stored_instance_round_trips() {
        let meta = [("v".to_owned(), "say \"hi\"; }".to_owned())];
        let address = "http://10.0.0.7:8080".parse().unwrap();
        let value = Instance::encode_value(Some(&address), "db1", &meta);
        assert_eq!(
            value,
            r#"{"Addr":"10.0.0.7:8080","address":"http://10.0.0.7:8080","meta":{"v":"say \"hi\"; }"},"node":"db1"}"#
        );
        let read = Instance::from_entry(b"services/web/1", value.as_bytes()).unwrap();
        assert_eq!((read.host.as_deref(), read.port), (Some("10.0.0.7"), Some(8080)));
        assert_eq!((read.format_meta().as_str(), read.node.as_deref()), ("v=say \"hi\"; }", Some("db1")));
        assert_eq!(Instance::encode_value(None, "db1", &[]), r#"{"node":"db1"}"#);
    }

    #[test]
    fn values_from_other_writers_are_accepted_only_if_safe() {
        let read = |value: &str| Instance::from_entry(b"services/web/1", value.as_bytes());
        assert_eq!(read("10.0.0.7:8080\n").unwrap().port, Some(8080));
        assert_eq!(read(r#"{"v":"1.4"}"#).unwrap().address, None);
        assert_eq!(read(r#"{"Op":0,"Addr":"h:1","Metadata":null}"#).unwrap().port, Some(1));
        assert_eq!(read(r#"{"Addr":"h:1; } evil"}"#).unwrap().address, None);
        for wrong in [r#"{"address":"h:1; } evil"}"#, r#"{"address":5}"#, "h:1\nevil", "online"] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
        assert!(Instance::from_entry(b"services/web/1/2", b"{}").is_err());
        assert!(Instance::from_entry(b"services/web/\xff", b"{}").is_err());
    }
}
