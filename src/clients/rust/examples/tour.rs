//! The Rust program of `docs/programs.md`: a lock, an election, a watch and a registration.

use std::time::Duration;
use tenure_client::{Result, Tenure};

#[tokio::main]
async fn main() -> Result<()> {
    let t = Tenure::from_env()?;
    let mut changes = t.watch("app/").await?;

    let lock = t.lock("deploy").wait(Duration::from_secs(60)).await?;
    lock.put("app/version", "v2").await?; // Error::Fenced once the lock is lost
    println!("held the lock with token {}", lock.token());
    lock.release().await?;

    let candidate = t.elect("scheduler").value("node-1:9000");
    candidate.run(|me| async move { me.put("job/owner", "node-1").await }).await?;
    println!("led the election");

    if let Some(revision) = changes.next().await.transpose()? {
        println!("saw {} change", revision.changes[0].name());
    }

    let me = t.register("web/1", "http://10.0.0.7:8080").await?;
    println!("registered web/1");
    me.deregister().await;
    Ok(())
}
