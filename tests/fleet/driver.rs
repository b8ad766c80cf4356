//! Runs many instances for `scripts/bench-fleet.py`, which describes the protocol. Each has a client of its own.
#![allow(clippy::disallowed_methods, reason = "a program that uses the client, and has no `env`")]

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::UNIX_EPOCH;
use tenure_client::Tenure;

const SERVICE_SIZE: usize = 20;

/// For each value of the configuration, the Unix times in microseconds at which instances got it.
static ARRIVALS: Mutex<BTreeMap<u64, Vec<u128>>> = Mutex::new(BTreeMap::new());
static ENDED_WATCHES: AtomicUsize = AtomicUsize::new(0);

#[derive(serde::Deserialize)]
struct Settings {
    version: u64,
}

async fn start_instance(tenure: Tenure, number: usize) -> tenure_client::Result<()> {
    let service = format!("s{}", number / SERVICE_SIZE);
    let registration = tenure.register(format!("{service}/{number}"), "10.0.0.1:80").await?;
    let mut instances = tenure.services(&service).await?;
    let mut settings = tenure.config::<Settings>("app/").await?;
    tokio::spawn(async move {
        while instances.changed().await.is_ok() {}
        ENDED_WATCHES.fetch_add(1, Ordering::Relaxed);
    });
    tokio::spawn(async move {
        while settings.changed().await.is_ok() {
            let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_micros();
            ARRIVALS.lock().entry(settings.borrow_and_update().version).or_default().push(now);
        }
        ENDED_WATCHES.fetch_add(1, Ordering::Relaxed);
        let _kept = registration;
        std::future::pending::<()>().await;
    });
    Ok(())
}

#[tokio::main(worker_threads = 1)]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().collect();
    let mut endpoints: Vec<&str> = args[1].split(',').collect();
    for number in args[2].parse()?..args[3].parse()? {
        // The swaps go through all six orders of the endpoints, so a dead member's clients spread over both others.
        endpoints.swap(1, 2 * (number % 2));
        let mut builder = Tenure::builder(&endpoints.join(","));
        if let [ca, user, password] = &args[4..] {
            // With a user for each first endpoint, the member that takes over has not seen the password lately.
            let first = args[1].split(',').position(|endpoint| endpoint == endpoints[0]).unwrap_or_default();
            builder = builder.ca(ca).user(&format!("{user}{first}"), password);
        }
        start_instance(builder.build()?, number).await?;
    }
    println!("ready");
    for question in std::io::stdin().lines() {
        match &*question? {
            // This client never gives a lease up.
            "losses" => println!(r#"{{"ended_watches":{},"gave_up":[]}}"#, ENDED_WATCHES.load(Ordering::Relaxed)),
            version => println!("{:?}", ARRIVALS.lock().get(&version.parse()?).cloned().unwrap_or_default()),
        }
    }
    Ok(())
}
