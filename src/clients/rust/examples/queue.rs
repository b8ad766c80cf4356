//! Works on the jobs below `todo/`. Each is completed once, even if workers die. Try `tenure put todo/1 resize`.

use std::time::Duration;
use tenure_client::{Compare, Error, Op, Result, Tenure};

#[tokio::main]
async fn main() -> Result<()> {
    let t = Tenure::from_env()?;
    let mut changes = t.watch("todo/").await?;
    loop {
        for job in t.list("todo/").await? {
            let lock = match t.lock(job.name()).wait(Duration::ZERO).await {
                Err(Error::Held(_)) => continue, // another worker has it
                lock => lock?,
            };
            let result = job.text().to_uppercase(); // the work
            let finish = lock.txn().when(Compare::revision(&job.key, job.revision)).then(Op::delete(&job.key));
            if finish.then(Op::put(job.name().replacen("todo/", "done/", 1), result)).await?.succeeded {
                println!("finished {}", job.name());
            }
        }
        // Wait for a new job, but look again for the jobs of workers that have died.
        tokio::time::timeout(Duration::from_secs(5), changes.next()).await.unwrap_or(None).transpose()?;
    }
}
