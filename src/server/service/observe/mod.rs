//! What operators see of a member: its status, alarms, reports and live activity. Nothing here changes the stored data.

pub(super) mod certificates;
pub(super) mod health;
pub mod reports;
pub mod samples;
pub mod top;
