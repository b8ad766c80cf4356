//! Reads a test run's length and seed from the environment. It must not know what is tested.
//!
//! `cargo test` runs a short form of every campaign. `TENURE_LONG=1` selects the long forms, as `scripts/test-long.sh`
//! does.

use std::str::FromStr;

/// The number in an environment variable, if it is set.
pub fn env_number<T: FromStr>(name: &str) -> Option<T> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name}={text} is not a number")))
}

/// Picks the value for the length of this run.
pub fn short_or_long<T>(short: T, long: T) -> T {
    if env_number("TENURE_LONG").unwrap_or(0_u8) == 0 { short } else { long }
}

/// Like [`short_or_long`], but the environment variable `name` overrides both values.
pub fn size_for_run<T: FromStr>(name: &str, short: T, long: T) -> T {
    env_number(name).unwrap_or_else(|| short_or_long(short, long))
}

/// The run's seed: `TENURE_SEED`, else a random one. It is printed, so that a failure can be repeated.
pub fn choose_seed(test: &str) -> u64 {
    let seed = env_number("TENURE_SEED").unwrap_or_else(|| rand::random::<u32>().into());
    eprintln!("{test}: TENURE_SEED={seed}");
    seed
}
