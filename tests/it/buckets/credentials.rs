//! Credentials and endpoints in the forms that the cloud vendors' tools accept, and the errors for failed connections.

use super::server::{answer, refuse};
use super::{PROMISED, Rig, assert_says};
use crate::support::provide_tls;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::json;
use std::io::{Read, Write};
use std::sync::Arc;
use std::time::Duration;
use tenure::env::{Clock, SystemClock};
use tenure::net::tls::{Issued, Validity, self_signed};

/// Returns the error of `backup status`, which always fails because the bucket is empty.
async fn fetch_complaint(rig: &Rig) -> String {
    rig.run(&["backup", "status"]).await.exits(1).error
}

async fn fetch_sent_field(rig: &Rig, name: &str) -> String {
    rig.server.state().calls.clear();
    let complaint = fetch_complaint(rig).await;
    rig.server.state().calls.last().expect(&complaint).get(name).to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn amazons_profiles_and_credential_helpers_work() {
    let mut rig = Rig::new().await;
    rig.variables.retain(|name, _| !name.contains("ACCESS_KEY"));
    let keys =
        json!({ "Version": 1, "AccessKeyId": "fetched", "SecretAccessKey": "s", "Expiration": "2099-01-01T00:00:00Z" });
    rig.set_file(
        "AWS_CONFIG_FILE",
        format!("[default]\nregion = moon\n[profile p]\ncredential_process = echo '{keys}'"),
    );
    rig.set_file("AWS_SHARED_CREDENTIALS_FILE", "[default]\naws_access_key_id = stored\naws_secret_access_key = s");
    let signature = fetch_sent_field(&rig, "authorization").await;
    assert!(signature.contains("=stored/") && signature.contains("/moon/"), "{signature}");
    rig.set(&[("AWS_PROFILE", "p")]);
    assert_says(&fetch_sent_field(&rig, "authorization").await, "=fetched/");
    rig.set(&[("AWS_PROFILE", "typo")]);
    assert_says(&fetch_complaint(&rig).await, "AWS_PROFILE names typo");

    rig.server.set_rule(move |call, _| (call.get("authorization") == "pass").then(|| answer(200, keys.to_string())));
    rig.set(&[("AWS_CONTAINER_CREDENTIALS_FULL_URI", &rig.url()), ("AWS_CONTAINER_AUTHORIZATION_TOKEN", "pass")]);
    assert_says(&fetch_sent_field(&rig, "authorization").await, "=fetched/");
}

#[tokio::test(flavor = "multi_thread")]
async fn azures_variables_and_connection_strings_work() {
    let mut rig = Rig::new().await;
    rig.set(&[("TENURE_BACKUP_TO", "az://bucket/t"), ("AZURE_STORAGE_SERVICE_ENDPOINT", &rig.url())]);
    rig.set(&[("AZURE_STORAGE_ACCOUNT", "one"), ("AZURE_STORAGE_KEY", "aw==")]);
    assert_says(&fetch_sent_field(&rig, "authorization").await, "SharedKey one:");
    rig.variables.retain(|name, _| !name.starts_with("AZURE"));
    rig.set(&[(
        "AZURE_STORAGE_CONNECTION_STRING",
        &format!("AccountName=two;AccountKey=aw==;BlobEndpoint={}", rig.url()),
    )]);
    assert_says(&fetch_sent_field(&rig, "authorization").await, "SharedKey two:");
    rig.set(&[(
        "AZURE_STORAGE_CONNECTION_STRING",
        &format!("BlobEndpoint={};SharedAccessSignature=sv=1&sig=hush", rig.url()),
    )]);
    assert_eq!(fetch_sent_field(&rig, "sig").await, "hush");
    assert!(!fetch_complaint(&rig).await.contains("hush"));
}

#[tokio::test(flavor = "multi_thread")]
async fn googles_workload_identity_works() {
    let mut rig = Rig::new().await;
    let url = rig.url();
    rig.server.set_rule(|call, _| match (&*call.key, call.get("authorization")) {
        ("exchange", _) if call.body.ends_with(b"subject_token=own") => {
            Some(answer(200, r#"{"access_token":"federated","expires_in":3600}"#))
        }
        ("impersonate", "Bearer federated") => Some(answer(200, r#"{"accessToken":"final"}"#)),
        (_, "Bearer final") => None,
        _ => Some(refuse(401, "Unauthorized")),
    });
    rig.set_file("WORKLOAD_TOKEN", "own\n");
    let settings = json!({
        "type": "external_account",
        "audience": "pool",
        "subject_token_type": "urn:ietf:params:oauth:token-type:jwt",
        "token_url": format!("{url}/v1/exchange"),
        "service_account_impersonation_url": format!("{url}/v1/impersonate"),
        "credential_source": { "file": rig.variables["WORKLOAD_TOKEN"] },
    });
    rig.set_file("GOOGLE_APPLICATION_CREDENTIALS", settings.to_string());
    rig.set(&[
        ("TENURE_BACKUP_TO", "gs://bucket/t"),
        ("CLOUDSDK_API_ENDPOINT_OVERRIDES_STORAGE", &format!("{url}/storage/v1/")),
    ]);
    rig.check_backup(&rig.start().await, PROMISED).await;
    rig.set_file("WORKLOAD_TOKEN", "expired");
    assert_says(&fetch_complaint(&rig).await, &format!("the token service at {} answered 401", rig.server.address));
}

/// Serves an empty listing over TLS, and returns the URL.
fn serve_tls(issued: &Issued) -> String {
    provide_tls();
    let chain = vec![CertificateDer::from_pem_slice(issued.certificate.as_bytes()).unwrap()];
    let key = PrivateKeyDer::from_pem_slice(issued.key.as_bytes()).unwrap();
    let provider = rustls::crypto::CryptoProvider::get_default().unwrap().clone();
    let builder = rustls::ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let config = Arc::new(builder.with_no_client_auth().with_single_cert(chain, key).unwrap());
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let mut stream = rustls::StreamOwned::new(rustls::ServerConnection::new(config.clone()).unwrap(), socket);
            if stream.read(&mut [0; 4096]).is_ok() {
                drop(stream.write_all(b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 4\r\n\r\n<R/>"));
            }
        }
    });
    url
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_in_the_bundle_is_trusted_for_its_own_host_and_time() {
    let mut rig = Rig::new().await;
    let issue = |host: &str, age_ms| {
        let validity = Validity { now_ms: SystemClock::new().wall_ms() - age_ms, lasts: Duration::from_secs(86_400) };
        self_signed(host, &[host.to_owned()], validity).unwrap()
    };
    let (right, foreign, old) = (issue("127.0.0.1", 0), issue("other.test", 0), issue("127.0.0.1", 1_000_000_000));
    for (shown, trusted, words) in [
        (&right, &right, "has no backups"),
        (&right, &foreign, "set AWS_CA_BUNDLE"),
        (&foreign, &foreign, "is not for"),
        (&old, &old, "Expired"),
    ] {
        rig.set(&[("AWS_ENDPOINT_URL", &serve_tls(shown))]);
        rig.set_file("AWS_CA_BUNDLE", &trusted.certificate);
        assert_says(&fetch_complaint(&rig).await, words);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_connection_names_host_and_cause() {
    let mut rig = Rig::new().await;
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let (closed, open) = (closed.local_addr().unwrap(), rig.server.address.clone());
    for (endpoint, words) in [
        (format!("http://{closed}"), format!("cannot reach {closed}: Connection refused")),
        (format!("https://{open}"), format!("cannot reach {open}: it speaks plain HTTP")),
        (open, "is not a URL".to_owned()),
    ] {
        rig.set(&[("AWS_ENDPOINT_URL", &endpoint)]);
        assert_says(&fetch_complaint(&rig).await, &words);
    }
    rig.set(&[("AWS_ENDPOINT_URL", &rig.url()), ("AWS_ALLOW_HTTP", "false")]);
    assert_says(&fetch_complaint(&rig).await, "AWS_ALLOW_HTTP forbids");
}
