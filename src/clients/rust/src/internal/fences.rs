//! The fences that `tenure lock`, `sem` and `elect` pass on to their command.
//!
//! `TENURE_FENCE` lists those for the command's own cluster and namespace. `TENURE_FENCE_SCOPES` has an entry
//! `FENCE@NAMESPACE@ENDPOINTS` for every enclosing claim. The endpoints stand for the cluster, because its id changes
//! when it is restored, and a former holder's writes must fail there too. This module must not know what is written.

/// What the environment says about the enclosing claims.
#[derive(Debug, Default)]
pub struct InheritedFences {
    fences: String,
    scopes: String,
}

/// Returns the text that names where a claim is taken. `endpoints` is the value of `TENURE_ENDPOINTS`.
#[must_use]
pub fn format_scope(namespace: Option<&str>, endpoints: &str) -> String {
    format!("{}@{endpoints}", namespace.unwrap_or("default"))
}

impl InheritedFences {
    /// Without `TENURE_FENCE` there are none, so that unsetting it is enough to write without a fence.
    pub fn from_variables(lookup: impl Fn(&str) -> Option<String>) -> Self {
        let with_scopes = |fences| Self { fences, scopes: lookup("TENURE_FENCE_SCOPES").unwrap_or_default() };
        lookup("TENURE_FENCE").map(with_scopes).unwrap_or_default()
    }

    /// Returns the fences of the claims in this scope, and those that were set by hand.
    #[must_use]
    pub fn select(&self, scope: &str) -> Vec<String> {
        let entries = self.scopes.split(' ').filter_map(|entry| entry.split_once('@'));
        let is_by_hand = |fence: &&str| !fence.is_empty() && entries.clone().all(|(known, _)| known != *fence);
        let in_scope = entries.clone().filter(|(_, place)| *place == scope).map(|(fence, _)| fence);
        self.fences.split(',').map(str::trim).filter(is_by_hand).chain(in_scope).map(str::to_owned).collect()
    }

    /// Returns the fences of the claims that were taken in this namespace, but through other endpoints.
    #[must_use]
    pub fn list_through_other_endpoints(&self, scope: &str) -> Vec<String> {
        let (namespace, selected) = (scope.split('@').next(), self.select(scope));
        let entries = self.scopes.split(' ').filter_map(|entry| entry.split_once('@'));
        let fences =
            entries.filter(|(_, place)| place.split('@').next() == namespace).map(|(fence, _)| fence.to_owned());
        fences.filter(|fence| !selected.contains(fence)).collect()
    }

    /// Records that a claim is in this scope too.
    pub fn add_to_scope(&mut self, fence: &str, scope: &str) {
        self.scopes = format!("{} {fence}@{scope}", self.scopes);
    }

    /// Returns the variables for a command that runs under one more claim.
    #[must_use]
    pub fn to_variables_with(&self, fence: &str, scope: &str) -> [(&'static str, String); 2] {
        let fences = [self.select(scope), vec![fence.to_owned()]].concat().join(",");
        let scopes = format!("{} {fence}@{scope}", self.scopes).trim_start().to_owned();
        [("TENURE_FENCE", fences), ("TENURE_FENCE_SCOPES", scopes)]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fences_add_up_within_their_scope() {
        let mut inherited = InheritedFences { fences: "hand=1".to_owned(), ..InheritedFences::default() };
        for (fence, scope, expected) in [
            ("a=2", "default@h:1", "hand=1,a=2"),
            ("b=3", "team@h:1", "hand=1,b=3"),
            ("sem:c=4", "default@h:1", "hand=1,a=2,sem:c=4"),
        ] {
            let [(_, fences), (_, scopes)] = inherited.to_variables_with(fence, scope);
            assert_eq!(fences, expected);
            inherited = InheritedFences { fences, scopes };
        }
        assert_eq!(inherited.select("default@other:1"), ["hand=1"]);
        let only_scopes = |name: &str| (name != "TENURE_FENCE").then(|| inherited.scopes.clone());
        assert!(InheritedFences::from_variables(only_scopes).select("team@h:1").is_empty());
    }
}
