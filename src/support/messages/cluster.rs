//! Members, groups, autopilot, backups and maintenance.
