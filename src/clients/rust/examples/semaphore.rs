//! Runs a build when one of two slots is free. Start several.

use std::time::Duration;
use tenure_client::{Result, Tenure};

#[tokio::main]
async fn main() -> Result<()> {
    let slot = Tenure::from_env()?.semaphore("builders", 2).wait(Duration::from_secs(600)).await?;
    slot.run(async {
        println!("building with token {}", slot.token());
        tokio::time::sleep(Duration::from_secs(1)).await;
        println!("built");
    })
    .await?;
    slot.release().await
}
