//! Turns keys into environment variables, with the names of `get -o env`.
//!
//! A key that an environment cannot hold is an error, and is never skipped or altered to fit. This module must not know
//! about members or processes.

use super::reserved::find_effect;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use tenure_shell::client::Entry;
use tenure_shell::exit::CliError;
use tenure_shell::formats::indexed::{
    SpringVariables, is_variable_key, list_properties, to_property_name, to_uniform_name,
};
use tenure_shell::formats::render::{NamedValue, advise_on_numbered_keys};
use tenure_shell::output::escape_bytes;

/// Linux refuses to start a process with a variable of 128 KiB, and usually with 2 MiB of them. These limits stay below
/// that, so that a running command is not stopped for an environment that it cannot be started with.
const VALUE_BYTES_MAX: usize = 100_000;
const TOTAL_BYTES_MAX: usize = 1_000_000;
/// What the system counts for a variable besides its name and value: `=`, NUL and a pointer.
const VARIABLE_OVERHEAD_BYTES: usize = 10;
const CHANGES_NAMED_MAX: usize = 5;
const SPRING_JSON: &str = "SPRING_APPLICATION_JSON";

#[derive(Debug, Clone, Default)]
pub(super) struct Environment {
    variables: BTreeMap<String, String>,
    bytes: usize,
    /// With `--indexed-lists`, the variables that stand for each setting: `HOSTS_0` and `HOSTS_1` for `HOSTS`.
    names_by_setting: BTreeMap<String, Vec<String>>,
    spring_variables: SpringVariables,
    /// Spring also binds `db/pool-size` from `DB_POOL_SIZE`, but only if the setting has no other source. This has each
    /// setting by that variable, so that a later prefix can override it.
    settings_by_plain_name: BTreeMap<String, String>,
    /// With `--spring-json`, the JSON members that stand for each setting, each followed by a comma.
    members_by_setting: BTreeMap<String, String>,
    member_bytes: usize,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Style {
    #[default]
    Plain,
    SpringVariables,
    SpringJson,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Naming<'a> {
    pub(super) keeps_case: bool,
    pub(super) style: Style,
    /// The reserved variables that keys may set.
    pub(super) allowed: &'a [String],
}

/// Adds the keys of one prefix. They override those of earlier prefixes, but not each other.
#[derive(Debug)]
pub(super) struct Layer<'a> {
    environment: &'a mut Environment,
    prefix: &'a [u8],
    naming: Naming<'a>,
    keys_by_name: BTreeMap<String, Vec<u8>>,
}

impl PartialEq for Environment {
    fn eq(&self, other: &Self) -> bool {
        self.variables == other.variables
    }
}

impl Environment {
    pub(super) fn from_variables(variables: BTreeMap<String, String>) -> Self {
        Self { variables, ..Self::default() }
    }

    pub(super) fn variables(&self) -> &BTreeMap<String, String> {
        &self.variables
    }

    pub(super) fn add_layer<'a>(&'a mut self, prefix: &'a [u8], naming: Naming<'a>) -> Layer<'a> {
        Layer { environment: self, prefix, naming, keys_by_name: BTreeMap::new() }
    }

    /// Call this after the last layer. Returns a warning about the names, if there is one.
    pub(super) fn finish(&mut self) -> Option<String> {
        let members: String = std::mem::take(&mut self.members_by_setting).into_values().collect();
        if let Some(members) = members.strip_suffix(',') {
            self.variables.insert(SPRING_JSON.to_owned(), format!("{{{members}}}"));
        }
        self.spring_variables.format_warning()
    }

    pub(super) fn to_pairs(&self) -> Vec<(&str, String)> {
        self.variables.iter().map(|(name, value)| (name.as_str(), value.clone())).collect()
    }

    /// Names the variables that differ. Values are left out, because they may be secrets.
    pub(super) fn describe_changes(&self, other: &Self) -> String {
        let names = self.variables.keys().chain(other.variables.keys()).map(String::as_str);
        let changed: BTreeSet<_> =
            names.filter(|name| self.variables.get(*name) != other.variables.get(*name)).collect();
        let named = changed.iter().copied().take(CHANGES_NAMED_MAX).collect::<Vec<_>>().join(", ");
        match changed.len().saturating_sub(CHANGES_NAMED_MAX) {
            0 => named,
            more => format!("{named} and {more} more"),
        }
    }
}

/// Says why a key may not set this variable, if it may not.
pub(super) fn explain_reservation(name: &str, allowed: &[String]) -> Option<String> {
    let effect = find_effect(name).filter(|_| !allowed.iter().any(|allowed| allowed == name))?;
    Some(format!("it would set {name}, which {effect}, so rename the key, or add --allow-variable {name}"))
}

impl Layer<'_> {
    pub(super) fn add(&mut self, entry: &Entry) -> Result<(), CliError> {
        let (key, prefix) = (entry.key_bytes(), self.prefix);
        if self.naming.style == Style::Plain {
            return self.add_variable(NamedValue::from_pair_as_variable((key, entry.value_bytes()), prefix)).map(drop);
        }
        if self.naming.style == Style::SpringJson && !is_variable_key(&key, prefix) {
            return self.add_to_spring_json(entry);
        }
        let setting = self.environment.spring_variables.name_variable(&key, prefix, "")?;
        let setting = self.apply_case(setting.unwrap_or_default());
        let variables = self.environment.spring_variables.list_variables(entry, prefix)?;
        self.override_earlier(&setting, &key, variables.iter().any(|variable| variable.key != key));
        let names = variables.into_iter().map(|variable| self.add_variable(variable)).collect::<Result<_, _>>()?;
        self.environment.names_by_setting.insert(setting, names);
        Ok(())
    }

    /// Removes what earlier prefixes have for a setting. A list is replaced as a whole, even by a shorter one.
    fn override_earlier(&mut self, setting: &str, key: &[u8], is_list: bool) {
        let plain_name = NamedValue::from_pair_as_variable((key.to_vec(), Vec::new()), self.prefix).name;
        let plain_name = self.apply_case(plain_name.unwrap_or_default());
        let by_plain_name = &mut self.environment.settings_by_plain_name;
        let mut overridden = Vec::from_iter(by_plain_name.get(setting).cloned());
        overridden.retain(|_| is_variable_key(key, self.prefix));
        if is_list {
            // Its items may have been keys of their own, such as `hosts[0]`.
            let is_item =
                |name: &str| name[setting.len() + 1..].split('_').next().is_some_and(|it| it.parse::<u64>().is_ok());
            let numbered = by_plain_name.range(format!("{plain_name}_0")..format!("{plain_name}_:")).map(|(_, it)| it);
            overridden.extend(numbered.filter(|it| it.starts_with(&format!("{setting}_")) && is_item(it)).cloned());
        }
        if key[self.prefix.len()..].contains(&b'[') {
            // It may itself be an item, and the earlier list one key.
            let list: Vec<_> = setting.split('_').take_while(|part| part.parse::<u64>().is_err()).collect();
            overridden.push(list.join("_"));
        }
        by_plain_name.insert(plain_name, setting.to_owned());
        overridden.retain(|other| !self.keys_by_name.contains_key(other));
        overridden.iter().map(String::as_str).chain([setting]).for_each(|setting| self.remove_earlier(setting));
    }

    fn remove_earlier(&mut self, setting: &str) {
        let Environment { variables, bytes, names_by_setting, members_by_setting, member_bytes, .. } = self.environment;
        let earlier = names_by_setting.remove(setting).into_iter().flatten();
        for name in earlier.filter(|name| !self.keys_by_name.contains_key(name)) {
            *bytes -= variables.remove(&name).map_or(0, |value| name.len() + VARIABLE_OVERHEAD_BYTES + value.len());
        }
        *member_bytes -= members_by_setting.remove(setting).map_or(0, |members| members.len());
    }

    fn add_to_spring_json(&mut self, entry: &Entry) -> Result<(), CliError> {
        let key = entry.key_bytes();
        let refuse = |problem: &str| Err(CliError::other(format!("{}: {problem}", escape_bytes(&key))));
        let setting = to_uniform_name(&to_property_name(&key, self.prefix).unwrap_or_default());
        // The setting's own name is reserved too, so that `a-b=[1]` collides with `ab=2`.
        let (mut members, mut names) = (String::new(), vec![(setting.clone(), key.clone())]);
        for property in list_properties(entry, self.prefix) {
            let (Some(name), Ok(value)) = (property.name, String::from_utf8(property.value)) else {
                return refuse("the key or its value is not text, so store it as base64 or under another prefix");
            };
            names.extend((property.key != key).then(|| (to_uniform_name(&name), property.key)));
            members += &format!("{}:{},", Value::from(name), Value::from(value));
        }
        self.override_earlier(&setting, &key, names.len() > 1);
        for (name, own) in names {
            if let Some(other) = self.keys_by_name.insert(name, own.clone()) {
                let advice =
                    advise_on_numbered_keys(&own, &other).unwrap_or("rename one, or put a map's keys in brackets");
                let (own, other) = (escape_bytes(&own), escape_bytes(&other));
                return Err(CliError::other(format!("{own}: Spring takes {other} for the same setting; {advice}")));
            }
        }
        self.environment.member_bytes += members.len();
        self.environment.members_by_setting.insert(setting, members);
        if self.environment.member_bytes > VALUE_BYTES_MAX {
            return refuse(&format!(
                "{SPRING_JSON} would exceed {VALUE_BYTES_MAX} bytes, so use a file from `tenure get -o properties`"
            ));
        }
        Ok(())
    }

    fn apply_case(&self, name: String) -> String {
        if self.naming.keeps_case { name } else { name.to_ascii_uppercase() }
    }

    /// Returns the variable's name.
    fn add_variable(&mut self, NamedValue { key, name, value }: NamedValue) -> Result<String, CliError> {
        let refuse = |problem: &str| Err(CliError::other(format!("{}: {problem}", escape_bytes(&key))));
        let Some(name) = name.map(|name| self.apply_case(name)) else {
            return refuse("the key cannot be converted to a variable name, so rename it");
        };
        if self.naming.style == Style::SpringJson && name == SPRING_JSON {
            return refuse("--spring-json sets this variable, so store its settings as keys");
        }
        if let Some(problem) = explain_reservation(&name, self.naming.allowed) {
            return refuse(&problem);
        }
        let Some(value) = String::from_utf8(value).ok().filter(|value| !value.contains('\0')) else {
            return refuse("the value is not text, so store it as base64 or under another prefix");
        };
        if value.len() > VALUE_BYTES_MAX {
            let length = value.len();
            return refuse(&format!(
                "the value has {length} bytes and the limit for a variable is {VALUE_BYTES_MAX}, so store it under \
                 another prefix"
            ));
        }
        if let Some(other) = self.keys_by_name.insert(name.clone(), key.clone()) {
            let advice = advise_on_numbered_keys(&key, &other).unwrap_or("rename one of them");
            return refuse(&format!("{} maps to the same name, {name}; {advice}", escape_bytes(&other)));
        }
        let Environment { variables, bytes, .. } = &mut *self.environment;
        let overhead = name.len() + VARIABLE_OVERHEAD_BYTES;
        *bytes += overhead + value.len();
        *bytes -= variables.insert(name.clone(), value).map_or(0, |replaced| overhead + replaced.len());
        if *bytes > TOTAL_BYTES_MAX {
            return refuse(&format!("the environment would exceed {TOTAL_BYTES_MAX} bytes, so use a longer --prefix"));
        }
        Ok(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build(prefixes: &[&str], pairs: &[(&str, &str)]) -> Result<Environment, CliError> {
        let mut environment = Environment::default();
        for prefix in prefixes {
            let mut layer = environment.add_layer(prefix.as_bytes(), Naming::default());
            for (key, value) in pairs.iter().filter(|(key, _)| key.starts_with(prefix)) {
                layer.add(&Entry {
                    key: Some((*key).to_owned()),
                    value: Some((*value).to_owned()),
                    ..Entry::default()
                })?;
            }
        }
        Ok(environment)
    }

    #[test]
    fn later_prefixes_override_earlier_ones() {
        let pairs = [("all/db/host", "a"), ("all/port", "1"), ("app/db-host", "b")];
        let environment = build(&["all/", "app/"], &pairs).unwrap();
        assert_eq!(environment.to_pairs(), [("DB_HOST", "b".to_owned()), ("PORT", "1".to_owned())]);
        assert_eq!(environment.describe_changes(&build(&["all/"], &pairs).unwrap()), "DB_HOST");
    }

    #[test]
    fn keys_that_an_environment_cannot_hold_are_refused() {
        let (long, longest) = ("x".repeat(VALUE_BYTES_MAX + 1), "x".repeat(VALUE_BYTES_MAX));
        let many = ["a/0", "a/1", "a/2", "a/3", "a/4", "a/5", "a/6", "a/7", "a/8", "a/9"].map(|key| (key, &*longest));
        for (pairs, problem) in [
            (&[("a/b/c", "1"), ("a/b_c", "2")][..], "a/b_c: a/b/c maps to the same name, B_C"),
            (&[("a/ld/preload", "x.so")], "a/ld/preload: it would set LD_PRELOAD"),
            (&[("a//", "1")], "a//: the key cannot be converted"),
            (&[("a/b", "x\0")], "a/b: the value is not text"),
            (&[("a/b", &*long)], "a/b: the value has 100001 bytes"),
            (&many, "a/9: the environment would exceed"),
        ] {
            let error = build(&["a/"], pairs).unwrap_err().to_string();
            assert!(error.starts_with(problem), "{error}");
        }
    }
}
