//! Fetches a URL without looking up its host name, like `curl --resolve`. It must not know credentials.

use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;
use tenure_dial::ClientTls;

pub(crate) struct Page {
    pub(crate) status: u16,
    pub(crate) text: String,
}

pub(crate) async fn fetch_from(
    url: &str,
    addresses: &[SocketAddr],
    tls: &ClientTls,
    timeout: Duration,
) -> Result<Page, Box<dyn Error + Send + Sync>> {
    let url = reqwest::Url::parse(url)?;
    let client = reqwest::Client::builder()
        .resolve_to_addrs(url.host_str().unwrap_or_default(), addresses)
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .timeout(timeout)
        .tls_backend_preconfigured(tls.to_http1().config())
        .build()?;
    let response = client.get(url).send().await?;
    Ok(Page { status: response.status().as_u16(), text: response.text().await? })
}
