//! Follows the settings below `app/`, and starts from a file if the cluster is down.
//! Run `tenure put app/color red` first.

use tenure_client::Tenure;

#[derive(Debug, Default, serde::Deserialize)]
#[serde(default)]
struct Settings {
    color: String,
    workers: u32,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut settings = Tenure::from_env()?.config::<Settings>("app/").file("app.json").await?;
    loop {
        {
            let Settings { color, workers } = &*settings.borrow_and_update();
            println!("color {color:?}, {workers} workers");
        }
        settings.changed().await?;
    }
}
