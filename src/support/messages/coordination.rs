//! Leases, locks, elections, counters, rate limits and services.
