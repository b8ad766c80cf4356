//! Registers an instance of `web`, and prints all instances whenever one comes or goes. Start several.

use tenure_client::Tenure;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let port = std::env::args().nth(1).unwrap_or_else(|| "8080".to_owned());
    let t = Tenure::from_env()?;
    let _me = t.register(format!("web/{port}"), format!("http://127.0.0.1:{port}")).await?;
    let mut web = t.services("web").await?;
    loop {
        let addresses: Vec<String> = web.borrow_and_update().iter().filter_map(|one| one.address.clone()).collect();
        println!("web: {}", addresses.join(" "));
        web.changed().await?;
    }
}
