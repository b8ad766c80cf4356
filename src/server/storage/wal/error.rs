//! The errors of opening a log. Their messages tell the operator what to do.

use super::segment::file_name;
use std::fmt;
use tenure_model::Fault;
use thiserror::Error;

/// The evidence that corrupt bytes had been durable, and so are not a torn write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Damage {
    /// A valid record at this offset was written later.
    Record(u32),
    /// The next segment was started later.
    NextSegment,
    /// The first record is corrupt, and a segment only gets its name once that record is durable.
    Checkpoint,
}

/// The evidence that a segment is missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Missing {
    /// There are segments before and after it.
    Between,
    /// Entries from this index on are in no segment.
    Entries { from: u64 },
}

const RECOVERY_ADVICE: &str = "Nothing was changed. Don't edit or delete log files. If other members hold the data, \
     move this member's data directory aside, and run `tenure member replace` with its name. \
     If it is the only member, restore it from a backup, or run \
     `tenure recover`, which gives back the writes before the damage";

#[derive(Debug, Clone, Error)]
pub enum WalError {
    #[error(
        "the log file {} is damaged at byte {offset}: {later}, so this is not a torn write. {RECOVERY_ADVICE}",
        file_name(*segment)
    )]
    DamagedMiddle { segment: u32, offset: u32, later: Damage },
    #[error("the header of the log file {} is damaged. {RECOVERY_ADVICE}", file_name(*segment))]
    DamagedHeader { segment: u32 },
    #[error(
        "the log file {} is {actual} bytes long, but {expected} were allocated: it was truncated. {RECOVERY_ADVICE}",
        file_name(*segment)
    )]
    Truncated { segment: u32, expected: u64, actual: u64 },
    #[error("a log file before {} is missing: {missing}. {RECOVERY_ADVICE}", file_name(*before))]
    MissingSegment { before: u32, missing: Missing },
    #[error("the log file {} says it is {}: it was renamed or copied. {RECOVERY_ADVICE}", file_name(*segment), file_name(*header))]
    Misnamed { segment: u32, header: u32 },
    #[error(
        "the log file {} has format version {version}, but this release reads only version 1. Start the release that \
         wrote it",
        file_name(*segment)
    )]
    ForeignVersion { segment: u32, version: u32 },
    #[error(
        "the log file {} has entry {found} at byte {offset} where {expected} belongs. {RECOVERY_ADVICE}",
        file_name(*segment)
    )]
    Gap { segment: u32, offset: u32, expected: u64, found: u64 },
    #[error("the log file {} contradicts itself at byte {offset}: {detail}. {RECOVERY_ADVICE}", file_name(*segment))]
    Inconsistent { segment: u32, offset: u32, detail: &'static str },
    #[error("the log file {} is missing. {RECOVERY_ADVICE}", file_name(*segment))]
    MissingEnd { segment: u32 },
    #[error(
        "the log file {} is damaged at byte {offset}: it was durable up to byte {durable_offset}, so this \
         is not a torn write. {RECOVERY_ADVICE}",
        file_name(*segment)
    )]
    DamagedEnd { segment: u32, offset: u32, durable_offset: u32 },
    #[error(
        "the log file {} is damaged at byte {offset}, and so is the file that says whether this is a torn \
         write. {RECOVERY_ADVICE}",
        file_name(*segment)
    )]
    UnexplainedEnd { segment: u32, offset: u32 },
    #[error(
        "the entry at byte {offset} of the log file {} is intact, but cannot be decrypted: the file KEYS is not the one \
         that it was written with, or somebody has changed the entry. Put back the right KEYS and KEYS.copy",
        file_name(*segment)
    )]
    CannotDecrypt { segment: u32, offset: u32 },
    #[error(transparent)]
    Io(#[from] Fault),
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Record(offset) => {
                write!(f, "the intact record at byte {offset} was written after that part had been flushed")
            }
            Self::NextSegment => f.write_str("the next file was started after it was durable"),
            Self::Checkpoint => f.write_str("the file got its name after it was durable"),
        }
    }
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Between => f.write_str("older files exist"),
            Self::Entries { from } => write!(f, "entries from {from} on are in none of the files"),
        }
    }
}
