//! Tests from the bytes of a query to those of its response, which hickory decodes.

use super::message::{Transport, respond};
use crate::services::absent::Absence;
use crate::services::lost::{KEPT_FOR, LOST_TOGETHER_WITHIN};

use super::zone::Zone;
use crate::args::parse_for_test;
use hickory_proto::op::{Edns, Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::{Name, RData};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

const OWN_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 53));
const SECOND: Duration = Duration::from_secs(1);

fn put(zone: &Zone, name: &str, value: &str) {
    zone.registry.write().put(format!("services/{name}").as_bytes(), value.as_bytes());
}

fn confirm(zone: &Zone, now: Duration) {
    zone.registry.write().confirm(&["services/".to_owned()], now);
}

fn parse_zone(options: &str) -> Zone {
    Zone::new(&parse_for_test(options.split_whitespace())).unwrap()
}

fn build_zone(count: u16) -> Zone {
    build_zone_with(count, "")
}

/// The service `web` has `count` instances, from 10.0.0.0 on.
fn build_zone_with(count: u16, options: &str) -> Zone {
    let zone = parse_zone(&format!("--domain tenure,Consul. --ttl 30s {options}"));
    (0..count).for_each(|n| put(&zone, &format!("web/{n}"), &format!("10.0.{}.{}:80", n / 256, n % 256)));
    confirm(&zone, Duration::ZERO);
    zone
}

fn build_query(question: &str) -> Message {
    let ((name, kind), mut query) =
        (question.split_once(' ').unwrap(), Message::new(7, MessageType::Query, OpCode::Query));
    query.add_query(Query::query(Name::from_ascii(format!("{name}.")).unwrap(), kind.parse().unwrap()));
    query
}

fn exchange(zone: &Zone, query: &Message) -> Message {
    Message::from_vec(&respond(zone, &query.to_vec().unwrap(), Transport::Udp, OWN_ADDRESS).unwrap()).unwrap()
}

/// Returns the sorted records, or else the response code.
fn ask(zone: &Zone, question: &str) -> String {
    let query = build_query(question);
    let response = exchange(zone, &query);
    assert!(
        response.id == 7 && response.queries[0].name.eq_case(&query.queries[0].name) && !response.recursion_available
    );
    let is_known = matches!(response.response_code, ResponseCode::NoError | ResponseCode::NXDomain);
    let has_soa = matches!(&response.authorities[..], [soa] if soa.ttl == 5 && matches!(soa.data, RData::SOA(_)));
    assert_eq!((response.authoritative, has_soa), (is_known, is_known && response.answers.is_empty()), "{question}");
    let mut records: Vec<_> = response.answers.iter().map(|record| record.data.to_string()).collect();
    records.sort();
    if records.is_empty() { format!("{:?}", response.response_code) } else { records.join(", ") }
}

#[test]
fn names_select_instances() {
    let zone = build_zone(0);
    put(&zone, "web/1", r#"{"address":"http://10.0.0.1","meta":{"tags":"Blue, v1.4,a b","weight":"3"}}"#);
    put(&zone, "web/2", r#"{"address":"10.0.0.1:81","meta":{"tags":["green"],"weight":70000}}"#);
    put(&zone, "Web/1", "10.9.9.9:80");
    put(&zone, "web/3", r#"{"Op":0,"Addr":"[::1]:80","Metadata":null}"#);
    put(&zone, "web/4", r#"{"address":"named.example:80","meta":{"tags":"named"}}"#);
    put(&zone, "web/5", "a..b:80");
    put(&zone, "DB/1", "db.example:1");
    put(&zone, "DB/2", "db.example:2");
    put(&zone, "a.b/1", "10.0.0.9:80");
    put(&zone, "worker/1", "{}");
    for (questions, expected) in [
        (
            "web.service.tenure A,wEb.SERVICE.Tenure A,web.service.consul A,web.service.dc1.consul A,web.service.dc1.dc.consul A",
            "10.0.0.1",
        ),
        (
            "blue.web.service.tenure A,v1.4.web.service.tenure A,_web._tcp.service.tenure A,0A000001.addr.tenure A",
            "10.0.0.1",
        ),
        ("web.service.tenure AAAA,00000000000000000000000000000001.addr.tenure AAAA", "::1"),
        (
            "blue.web.service.tenure SRV,_web._blue.service.tenure SRV,_web._blue.consul SRV",
            "1 3 80 0a000001.addr.tenure.",
        ),
        ("green.web.service.tenure SRV", "1 1 81 0a000001.addr.tenure."),
        ("_db._tcp.service.tenure SRV", "1 1 1 db.example., 1 1 2 db.example."),
        ("db.service.tenure A,db.service.tenure AAAA", "db.example."),
        ("named.web.service.tenure A", "named.example."),
        ("tenure NS", "0a000035.addr.tenure."),
        ("tenure SOA", "tenure. tenure. 1 3600 600 86400 5"),
        (
            "web.service.tenure MX,web.service.tenure CNAME,blue.web.service.tenure AAAA,0a000001.addr.tenure AAAA",
            "NoError",
        ),
        (
            "_db._tcp.tenure A,tenure A,service.tenure A,addr.tenure A,_tcp.service.tenure SRV,4.web.service.tenure A,dc1.consul A,dc.consul A",
            "NoError",
        ),
        ("none.service.tenure A,red.web.service.tenure A,worker.service.tenure A,a.b.service.tenure A", "NXDomain"),
        ("web.tenure A,1.addr.tenure A,web.service.dc2.consul A", "NXDomain"),
        ("example.com A,web.service.tenure.example A,xtenure A,tenure AXFR", "Refused"),
    ] {
        questions.split(',').for_each(|question| assert_eq!(ask(&zone, question), expected, "{question}"));
    }
}

#[test]
fn missing_list_or_right_is_not_nxdomain() {
    let (zone, web) = (parse_zone("--ttl 5s"), ["services/web".to_owned()]);
    let ask_both = || [ask(&zone, "web2.service.tenure A"), ask(&zone, "db.service.tenure A")];
    assert_eq!(ask_both(), ["ServFail"; 2]);
    put(&zone, "db/1", "10.0.0.1:1");
    zone.registry.write().set_readable(&web);
    assert_eq!(ask_both(), ["ServFail", "Refused"]);
    zone.registry.write().confirm(&web, SECOND);
    assert_eq!(ask_both(), ["NXDomain", "Refused"]);
}

#[test]
fn instances_are_kept_only_if_all_expire_together() {
    let (zone, end) = (build_zone(4), LOST_TOGETHER_WITHIN + 2 * SECOND);
    let expire = |number: u8, now| zone.registry.write().record_loss(format!("services/web/{number}").as_bytes(), now);
    let list = || ask(&zone, "web.service.tenure A");
    expire(0, SECOND);
    expire(1, 2 * SECOND);
    zone.registry.write().remove(b"services/web/2");
    assert_eq!(list(), "10.0.0.3");
    expire(3, end);
    confirm(&zone, end + KEPT_FOR - SECOND);
    assert_eq!(list(), "10.0.0.1, 10.0.0.3");
    confirm(&zone, end + KEPT_FOR);
    assert_eq!(list(), "NXDomain");

    put(&zone, "web/1", "10.0.0.1:80");
    expire(1, end + KEPT_FOR);
    assert_eq!(list(), "10.0.0.1");
    put(&zone, "web/2", "10.0.0.2:80");
    assert_eq!(list(), "10.0.0.2");
    zone.registry.write().remove(b"services/web/2");
    assert_eq!(list(), "NXDomain");
}

#[test]
fn instance_that_is_taken_out_is_not_kept() {
    let stop_keeping = |zone: &Zone, number: u8| {
        zone.registry.write().stop_keeping(format!("services/web/{number}").as_bytes());
        ask(zone, "web.service.tenure A")
    };
    let lost = build_zone(2);
    assert_eq!(stop_keeping(&lost, 0), "10.0.0.0, 10.0.0.1", "the record of a failed check may outlast the failure");
    lost.registry.write().record_loss(b"services/web/0", SECOND);
    lost.registry.write().record_loss(b"services/web/1", SECOND);
    assert_eq!(stop_keeping(&lost, 1), "10.0.0.0");
    assert_eq!(lost.registry.read().list_published().len(), 1);
    assert_eq!(stop_keeping(&lost, 0), "NXDomain");
}

#[test]
fn new_listing_keeps_only_instances_that_may_have_lost_contact() {
    let list_again = |zone: &Zone, absent: &[(&str, &str, u64)]| {
        let absences: Vec<_> = absent.iter().map(|(name, why, ago)| Absence::from_reason(name, why, *ago)).collect();
        zone.registry.write().replace(&["services/".to_owned()], &BTreeMap::new(), &absences, 2 * KEPT_FOR);
        confirm(zone, 2 * KEPT_FOR);
        ask(zone, "web.service.tenure A")
    };
    let lost = "lost-contact";
    for (absent, expected) in [
        (&[("1", "maintenance", 1)][..], "10.0.0.0, 10.0.0.2"),
        (&[("0", lost, 9), ("1", "maintenance", 1), ("2", "deregistered", 10)], "10.0.0.0"),
        (&[("0", lost, 9), ("1", "after-lost-contact", 1), ("2", lost, 60)], "10.0.0.0"),
        (&[("0", lost, 9), ("1", "while-registered", 8), ("2", lost, 9)], "NXDomain"),
        (&[("0", lost, 301), ("1", lost, 302), ("2", lost, 999)], "NXDomain"),
    ] {
        assert_eq!(list_again(&build_zone(3), absent), expected, "{absent:?}");
    }
    let zone = build_zone(2);
    assert_eq!(list_again(&zone, &[("0", lost, 9), ("1", lost, 8)]), "10.0.0.0, 10.0.0.1");
    assert_eq!(list_again(&zone, &[("1", "deregistered", 1)]), "10.0.0.0");
}

#[test]
fn response_is_complete_or_full_and_flagged() {
    for count in [1, 29, 30, 400, 1000, 4200] {
        let zone = build_zone(count);
        for (kind, record_bytes) in [("A", 16), ("SRV", 40)] {
            for (transport, offered, limit) in [
                (Transport::Udp, None, 512),
                (Transport::Udp, Some(1232), 1232),
                (Transport::Udp, Some(60_000), 8192),
                (Transport::Tcp, Some(512), 65_535),
            ] {
                let mut query = build_query(&format!("web.service.tenure {kind}"));
                query.edns = offered.map(|bytes| Edns::new().set_max_payload(bytes).clone());
                let bytes = respond(&zone, &query.to_vec().unwrap(), transport, OWN_ADDRESS).unwrap();
                let (response, room) = (Message::from_vec(&bytes).unwrap(), limit - bytes.len());
                let is_partial = response.answers.len() < count.into();
                assert_eq!(response.truncation, is_partial && transport == Transport::Udp);
                assert_eq!(response.edns.is_some(), offered.is_some());
                let lacks_addresses = kind == "SRV" && response.additionals.len() < count.into();
                assert!(room < record_bytes || !(is_partial || lacks_addresses), "{count} {kind} in {limit}");
                for address in &response.additionals {
                    let RData::A(ip) = address.data else { panic!("{address}") };
                    assert_eq!(
                        (address.name.to_ascii(), address.ttl),
                        (format!("{:08x}.addr.tenure.", ip.to_bits()), 30)
                    );
                }
            }
        }
    }
}

#[test]
fn limited_answer_fits_the_smallest_datagram_and_weights_are_scaled() {
    let zone = build_zone_with(250, "--max-addresses 8 --weight-factor 256");
    let response = exchange(&zone, &build_query("web.service.tenure A"));
    assert_eq!((response.answers.len(), response.truncation), (8, false));
    assert!(exchange(&zone, &build_query("web.service.tenure SRV")).truncation, "a load balancer needs all instances");
    put(&zone, "api/1", r#"{"address":"10.0.0.1:80","meta":{"weight":"99"}}"#);
    put(&zone, "api/2", r#"{"address":"10.0.0.1:81","meta":{"weight":"300"}}"#);
    assert_eq!(
        ask(&zone, "api.service.tenure SRV"),
        "1 25344 80 0a000001.addr.tenure., 1 65535 81 0a000001.addr.tenure."
    );
}

#[test]
fn alias_is_followed_within_the_zone() {
    let zone = build_zone(1);
    for (name, target) in [("db", "old"), ("old", "web")] {
        put(&zone, &format!("{name}/1"), &format!("{target}.service.tenure:80"));
    }
    let answers = exchange(&zone, &build_query("db.service.tenure A")).answers;
    let chain = answers.iter().map(|record| format!("{} {}", record.name, record.data)).collect::<Vec<_>>().join(", ");
    assert_eq!(chain.replace(".service.tenure.", ""), "db old, old web, web 10.0.0.0");
    assert_eq!(ask(&zone, "db.service.tenure CNAME"), "old.service.tenure.");
}

#[test]
fn alias_gets_the_outcome_of_its_target() {
    let zone = build_zone(1);
    let readable = ["services/a", "services/web", "services/pending"].map(str::to_owned);
    zone.registry.write().set_readable(&readable);
    zone.registry.write().confirm(&readable[..2], SECOND);
    for (target, kind, code, soa) in [
        ("absent.service.tenure", "A", ResponseCode::NXDomain, Some("tenure.")),
        ("absent.service.consul", "A", ResponseCode::NXDomain, Some("consul.")),
        ("absent.service.tenure", "CNAME", ResponseCode::NoError, None),
        ("web.service.tenure", "AAAA", ResponseCode::NoError, Some("tenure.")),
        ("db1.node.consul", "A", ResponseCode::NoError, None),
        ("elsewhere.example", "A", ResponseCode::NoError, None),
        ("secret.service.tenure", "A", ResponseCode::Refused, None),
        ("pending.service.tenure", "A", ResponseCode::ServFail, None),
        ("alias.service.tenure", "A", ResponseCode::ServFail, None),
    ] {
        put(&zone, "alias/1", &format!("{target}:80"));
        let response = exchange(&zone, &build_query(&format!("alias.service.tenure {kind}")));
        let answers: Vec<_> = response.answers.iter().map(|record| record.data.to_string()).collect();
        let authority = response.authorities.first().map(|record| record.name.to_ascii());
        assert_eq!((answers, response.authoritative), (vec![format!("{target}.")], true));
        assert_eq!((response.response_code, authority.as_deref()), (code, soa), "{target} {kind}");
    }
}

#[test]
fn every_instance_comes_first_sometimes() {
    let (zone, query) = (build_zone(3), build_query("web.service.tenure A"));
    let first: BTreeSet<_> = (0..200).map(|_| exchange(&zone, &query).answers[0].data.to_string()).collect();
    assert_eq!(first.len(), 3);
}

#[test]
fn unusual_queries_get_their_codes() {
    let (zone, mut query) = (build_zone(1), build_query("web.service.tenure A"));
    assert_eq!(respond(&zone, &exchange(&zone, &query).to_vec().unwrap(), Transport::Udp, OWN_ADDRESS), None);
    query.metadata.op_code = OpCode::Update;
    assert_eq!(exchange(&zone, &query).response_code, ResponseCode::NotImp);
    query.set_edns(Edns::new().set_version(1).clone());
    assert_eq!(u16::from(exchange(&zone, &query).response_code), u16::from(ResponseCode::BADVERS));
    query.queries.clear();
    assert_eq!(exchange(&zone, &query).response_code, ResponseCode::FormErr);
}

proptest! {
    #[test]
    fn damaged_query_gets_a_valid_response_or_none(changes in prop::collection::vec((0..53_usize, any::<u8>()), 0..4), length in 0..200_usize) {
        let mut packet = build_query("_web._tcp.service.tenure SRV").set_edns(Edns::new()).to_vec().unwrap();
        changes.into_iter().for_each(|(at, byte)| packet[at] = byte);
        packet.truncate(length);
        if let Some(response) = respond(&build_zone(2), &packet, Transport::Udp, OWN_ADDRESS) {
            prop_assert_eq!(&Message::from_vec(&response).unwrap().id.to_be_bytes(), &packet[..2]);
        }
    }
}
