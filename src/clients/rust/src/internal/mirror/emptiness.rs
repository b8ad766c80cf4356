//! What it means that a key or a prefix has nothing stored.
//!
//! The same store at a later revision is the truth, so a prefix that has lost its last key is empty. A reader keeps its
//! last good state only where that is in doubt, and then says that it is not current. This module must not know what a
//! reader does with its keys.

use super::{State, Target};
use crate::internal::follow::Position;
use std::sync::Arc;

/// The identity of the store that had some keys. It is `None` if that is unknown, or if the store was only set back.
pub(super) type Origin = Option<Arc<str>>;

/// Whether the store was replaced or set back between two positions.
pub(super) fn is_other_store(old: &Position, new: &Position) -> bool {
    old.store.as_ref().zip(new.store.as_ref()).is_some_and(|(old, new)| old != new) || old.revision > new.revision
}

/// Whether a target has keys, and if not, what has become of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) enum Presence {
    #[default]
    NeverSeen,
    HasKeys,
    /// It has lost its last key by this revision.
    Emptied(i64),
    /// It had keys before the store was replaced or set back.
    Vanished(Origin),
}

impl Presence {
    pub(super) fn update(&mut self, has_keys: bool, revision: i64) {
        if has_keys {
            *self = Self::HasKeys;
        } else if *self == Self::HasKeys {
            *self = Self::Emptied(revision);
        }
    }

    pub(super) fn vanish(&mut self, origin: &Origin) {
        match self {
            Self::HasKeys => *self = Self::Vanished(origin.clone()),
            // The other store's revisions do not compare with this one's.
            Self::Emptied(revision) => *revision = 0,
            Self::NeverSeen | Self::Vanished(_) => {}
        }
    }
}

/// What a reader expects of one of its targets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// A prefix of settings that must have had keys. This catches a mistyped name.
    KnownPrefix,
    /// A prefix of settings that may never have had any.
    Prefix,
    /// A single key with a default, or a service. It is normal for those to come and go.
    Item,
    /// The user has allowed it to be empty.
    Nothing,
}

/// Why a state must not be delivered. Each case names a target without keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Emptiness<'a> {
    NeverHadKeys(&'a Target),
    /// The reader has no keys left at all, which is more likely a slip than a configuration.
    AllEmpty(&'a Target),
    /// The store was replaced or set back, and the keys may only not be back yet.
    OtherStore(&'a Target),
}

impl<'a> Emptiness<'a> {
    #[must_use]
    pub fn target(self) -> &'a Target {
        let (Self::NeverHadKeys(target) | Self::AllEmpty(target) | Self::OtherStore(target)) = self;
        target
    }

    /// Returns the end of an error message that begins with "there are no keys", such as " any more".
    #[must_use]
    pub fn describe_cause(self) -> &'static str {
        match self {
            Self::NeverHadKeys(_) => "",
            Self::AllEmpty(_) => " any more",
            Self::OtherStore(_) => " since the store was replaced or set back",
        }
    }
}

impl State {
    /// Checks whether a reader with these targets may deliver the state. They must have been read.
    pub fn check_emptiness<'a>(
        &self,
        needs: impl IntoIterator<Item = (&'a Target, Need)>,
    ) -> Result<(), Emptiness<'a>> {
        let mut has_keys = false;
        // What applies if no target has keys. The one that has lost its keys last decides, so a service's last instance
        // can leave a file whose optional prefix was emptied earlier. A target that never had keys ranks before all
        // others, and one that has vanished with its store after them.
        let (mut verdict, mut decided_at) = (Ok(()), None);
        for (target, need) in needs {
            let (at, outcome) = match (self.find_presence(target), need) {
                (Presence::HasKeys, _) => {
                    has_keys = true;
                    continue;
                }
                (_, Need::Nothing) => continue,
                (Presence::NeverSeen, Need::KnownPrefix) => return Err(Emptiness::NeverHadKeys(target)),
                (Presence::Vanished(_), Need::KnownPrefix | Need::Prefix) => return Err(Emptiness::OtherStore(target)),
                (Presence::Vanished(_), Need::Item) => (i64::MAX, Err(Emptiness::OtherStore(target))),
                (Presence::Emptied(at), Need::Item) => (at, Ok(())),
                (Presence::Emptied(at), _) => (at, Err(Emptiness::AllEmpty(target))),
                (Presence::NeverSeen, _) => (-1, Err(Emptiness::NeverHadKeys(target))),
            };
            if Some(at) > decided_at || (Some(at) == decided_at && verdict.is_ok()) {
                (verdict, decided_at) = (outcome, Some(at));
            }
        }
        if has_keys { Ok(()) } else { verdict }
    }
}
