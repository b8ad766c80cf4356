//! Credentials and endpoints in the forms that the cloud vendors' tools accept, and the errors for failed connections.

use super::server::{build_error_response, build_response};
use super::{BACKUP_DEADLINE, Fixture, assert_contains};
use crate::support::install_tls_provider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::json;
use std::io::{Read, Write};
use std::sync::Arc;
use std::time::Duration;
use tenure_env::{Clock, SystemClock};
use tenure_net::tls::{Issued, Validity, self_signed};

/// Returns the error of `backup status`, which always fails because the bucket is empty.
async fn fetch_backup_status_error(rig: &Fixture) -> String {
    rig.run_cli(&["backup", "status"]).await.assert_exit_code(1).stderr
}

async fn capture_request_field(rig: &Fixture, name: &str) -> String {
    rig.server.lock_state().requests.clear();
    let complaint = fetch_backup_status_error(rig).await;
    rig.server.lock_state().requests.last().expect(&complaint).header_or_param(name).to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn aws_profiles_and_credential_helpers_work() {
    let mut rig = Fixture::new().await;
    rig.env_vars.retain(|name, _| !name.contains("ACCESS_KEY"));
    let keys =
        json!({ "Version": 1, "AccessKeyId": "fetched", "SecretAccessKey": "s", "Expiration": "2099-01-01T00:00:00Z" });
    rig.set_env_to_file(
        "AWS_CONFIG_FILE",
        format!("[default]\nregion = moon\n[profile p]\ncredential_process = echo '{keys}'"),
    );
    rig.set_env_to_file(
        "AWS_SHARED_CREDENTIALS_FILE",
        "[default]\naws_access_key_id = stored\naws_secret_access_key = s",
    );
    let signature = capture_request_field(&rig, "authorization").await;
    assert!(signature.contains("=stored/") && signature.contains("/moon/"), "{signature}");
    rig.set_env(&[("AWS_PROFILE", "p")]);
    assert_contains(&capture_request_field(&rig, "authorization").await, "=fetched/");
    rig.set_env(&[("AWS_PROFILE", "typo")]);
    assert_contains(&fetch_backup_status_error(&rig).await, "AWS_PROFILE names typo");

    rig.server.set_rule(move |call, _| {
        (call.header_or_param("authorization") == "pass").then(|| build_response(200, keys.to_string()))
    });
    rig.set_env(&[
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &rig.server_url()),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN", "pass"),
    ]);
    assert_contains(&capture_request_field(&rig, "authorization").await, "=fetched/");
}

#[tokio::test(flavor = "multi_thread")]
async fn azure_env_variables_and_connection_strings_work() {
    let mut rig = Fixture::new().await;
    rig.set_env(&[("TENURE_BACKUP_TO", "az://bucket/t"), ("AZURE_STORAGE_SERVICE_ENDPOINT", &rig.server_url())]);
    rig.set_env(&[("AZURE_STORAGE_ACCOUNT", "one"), ("AZURE_STORAGE_KEY", "aw==")]);
    assert_contains(&capture_request_field(&rig, "authorization").await, "SharedKey one:");
    rig.env_vars.retain(|name, _| !name.starts_with("AZURE"));
    rig.set_env(&[(
        "AZURE_STORAGE_CONNECTION_STRING",
        &format!("AccountName=two;AccountKey=aw==;BlobEndpoint={}", rig.server_url()),
    )]);
    assert_contains(&capture_request_field(&rig, "authorization").await, "SharedKey two:");
    rig.set_env(&[(
        "AZURE_STORAGE_CONNECTION_STRING",
        &format!("BlobEndpoint={};SharedAccessSignature=sv=1&sig=hush", rig.server_url()),
    )]);
    assert_eq!(capture_request_field(&rig, "sig").await, "hush");
    assert!(!fetch_backup_status_error(&rig).await.contains("hush"));
}

#[tokio::test(flavor = "multi_thread")]
async fn google_workload_identity_works() {
    let mut rig = Fixture::new().await;
    let url = rig.server_url();
    rig.server.set_rule(|call, _| match (&*call.key, call.header_or_param("authorization")) {
        ("exchange", _) if call.body.ends_with(b"subject_token=own") => {
            Some(build_response(200, r#"{"access_token":"federated","expires_in":3600}"#))
        }
        ("impersonate", "Bearer federated") => Some(build_response(200, r#"{"accessToken":"final"}"#)),
        (_, "Bearer final") => None,
        _ => Some(build_error_response(401, "Unauthorized")),
    });
    rig.set_env_to_file("WORKLOAD_TOKEN", "own\n");
    let settings = json!({
        "type": "external_account",
        "audience": "pool",
        "subject_token_type": "urn:ietf:params:oauth:token-type:jwt",
        "token_url": format!("{url}/v1/exchange"),
        "service_account_impersonation_url": format!("{url}/v1/impersonate"),
        "credential_source": { "file": rig.env_vars["WORKLOAD_TOKEN"] },
    });
    rig.set_env_to_file("GOOGLE_APPLICATION_CREDENTIALS", settings.to_string());
    rig.set_env(&[
        ("TENURE_BACKUP_TO", "gs://bucket/t"),
        ("CLOUDSDK_API_ENDPOINT_OVERRIDES_STORAGE", &format!("{url}/storage/v1/")),
    ]);
    rig.write_and_verify_backup(&rig.start_node().await, BACKUP_DEADLINE).await;
    rig.set_env_to_file("WORKLOAD_TOKEN", "expired");
    assert_contains(
        &fetch_backup_status_error(&rig).await,
        &format!("the token service at {} returned 401", rig.server.address),
    );
}

/// Serves an empty listing over TLS, and returns the URL.
fn start_tls_server(issued: &Issued) -> String {
    install_tls_provider();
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
async fn ca_bundle_certificate_is_trusted_only_for_its_host_and_until_expiry() {
    let mut rig = Fixture::new().await;
    let issue = |host: &str, age_ms| {
        let validity = Validity { now_ms: SystemClock::new().wall_ms() - age_ms, lasts: Duration::from_secs(86_400) };
        self_signed(host, &[host.to_owned()], validity).unwrap()
    };
    let (right, foreign, old) = (issue("127.0.0.1", 0), issue("other.test", 0), issue("127.0.0.1", 1_000_000_000));
    for (shown, trusted, words) in [
        (&right, &right, "has no backups"),
        (&right, &foreign, "set AWS_CA_BUNDLE"),
        (&foreign, &foreign, "is not valid for"),
        (&old, &old, "the certificate expired on"),
    ] {
        rig.set_env(&[("AWS_ENDPOINT_URL", &start_tls_server(shown))]);
        rig.set_env_to_file("AWS_CA_BUNDLE", &trusted.certificate);
        assert_contains(&fetch_backup_status_error(&rig).await, words);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn connection_error_names_host_and_cause() {
    let mut rig = Fixture::new().await;
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let (closed, open) = (closed.local_addr().unwrap(), rig.server.address.clone());
    for (endpoint, words) in [
        (format!("http://{closed}"), format!("cannot reach {closed}: Connection refused")),
        (format!("https://{open}"), format!("cannot reach {open}: it speaks plain HTTP")),
        (open, "is not a URL".to_owned()),
    ] {
        rig.set_env(&[("AWS_ENDPOINT_URL", &endpoint)]);
        assert_contains(&fetch_backup_status_error(&rig).await, &words);
    }
    rig.set_env(&[("AWS_ENDPOINT_URL", &rig.server_url()), ("AWS_ALLOW_HTTP", "false")]);
    assert_contains(&fetch_backup_status_error(&rig).await, "AWS_ALLOW_HTTP forbids");
}
