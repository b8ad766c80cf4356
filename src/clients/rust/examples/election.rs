//! Leads an election, and counts rounds with writes that no former leader can make. Start several.

use std::time::Duration;
use tenure_client::{Leadership, Result, Tenure};

#[tokio::main]
async fn main() -> Result<()> {
    let name = std::env::args().nth(1).unwrap_or_else(|| "node-1".to_owned());
    Tenure::from_env()?.elect("scheduler").value(name).ttl(Duration::from_secs(5)).run(lead).await
}

/// Runs while this process leads. When the leadership is lost, it is dropped and the process stands again.
async fn lead(me: Leadership) -> Result<()> {
    loop {
        let round = me.add("scheduler/rounds", 1).await?;
        println!("round {round} with token {}", me.token());
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
