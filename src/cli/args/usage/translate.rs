//! Rewrites a command line of another tool by the rows of `habits`, until Tenure accepts it.
//!
//! Invariants: the rewritten command is shown and never run. Tenure accepts it, each of its options has an effect, and it
//! contains no password or token. This module must not know individual commands.

use super::empty::has_empty_argument;
use super::habits::HABITS;
use super::nearest::find_option;
use crate::args::Cli;
use crate::args::ineffective::find_ineffective_options;
use clap::{Arg, ArgMatches, Command};
use std::collections::BTreeMap;
use tenure_model::quote;

/// One line may need a row for its command, and one for each option.
const STEPS_MAX: usize = 12;
/// In a row, it stands for all other words.
const REST: &str = "…";

/// Verbs that people try after `lock` or `elect`, besides the real ones.
const COMMON_VERBS: &str =
    "acquire check create del delete describe get info inspect leader list remove rm show take unlock wait watch";

type Captures = BTreeMap<&'static str, String>;

pub(super) fn translate(words: Vec<String>) -> Option<String> {
    translate_and_trace(words, drop)
}

/// `on_row` gets the pattern of each row that is used.
fn translate_and_trace(words: Vec<String>, mut on_row: impl FnMut(&'static str)) -> Option<String> {
    let mut root = Cli::build_command();
    root.build();
    let typed = words.clone();
    let mut words = split_option_values(words);
    for _ in 0..STEPS_MAX {
        let (before, line) = words.split_at(count_leading_client_options(&root, &words));
        let by_row = HABITS.iter().find_map(|(pattern, replacement)| {
            rewrite(&root, line, pattern, replacement).filter(|new| new != line).inspect(|_| on_row(pattern))
        });
        words = [before, &by_row.or_else(|| correct_command(&root, line))?].concat();
        let joined = rejoin_option_values(&words, &typed);
        if let Ok(matches) = root.clone().try_get_matches_from(["tenure".to_owned()].iter().chain(&joined)) {
            let is_effective = find_ineffective_options(&root, &matches).is_empty();
            if !is_effective || !has_empty_argument(&root, &matches) {
                return format_line(&joined, &list_logins(&root, &matches)).filter(|_| is_effective);
            }
        }
    }
    None
}

/// Turns `--rev=1` into two words, so that a row needs only one spelling.
fn split_option_values(words: Vec<String>) -> Vec<String> {
    let mut split = Vec::new();
    for word in words {
        match word.split_once('=').filter(|_| word.starts_with('-') && !split.contains(&"--".to_owned())) {
            Some((name, value)) => split.extend([name.to_owned(), value.to_owned()]),
            None => split.push(word),
        }
    }
    split
}

/// Restores the words that were split and that no row has changed, such as a program's `-Dsize=1`.
fn rejoin_option_values(words: &[String], typed: &[String]) -> Vec<String> {
    let mut joined: Vec<String> = Vec::new();
    for word in words {
        match joined.last_mut().filter(|name| name.starts_with('-') && typed.contains(&format!("{name}={word}"))) {
            Some(name) => *name = format!("{name}={word}"),
            None => joined.push(word.clone()),
        }
    }
    joined
}

fn count_leading_client_options(root: &Command, words: &[String]) -> usize {
    let mut count = 0;
    while let Some(option) = words.get(count).and_then(|word| find_option(root, word)) {
        count += if option.get_action().takes_values() { 2 } else { 1 };
    }
    count.min(words.len())
}

fn rewrite(root: &Command, line: &[String], pattern: &'static str, replacement: &str) -> Option<Vec<String>> {
    let (head, options) = pattern.split_once(REST).map_or((pattern, None), |(head, options)| (head, Some(options)));
    let (head, mut captures) = (Vec::from_iter(head.split_whitespace()), Captures::new());
    let mut rest = line.get(head.len()..).filter(|_| match_words(&head, line, &mut captures))?.to_vec();
    if (options.is_none() && !rest.is_empty()) || takes_verb_for_name(root, &head, line) {
        return None;
    }
    for option in options.unwrap_or_default().split(',').filter(|option| !option.trim().is_empty()) {
        let option = Vec::from_iter(option.split_whitespace());
        // A row for all commands must not take an option that has a meaning in this one, such as `history -n 5`.
        let command = line.first().and_then(|name| root.find_subcommand(name)).filter(|_| head.is_empty());
        if option.iter().any(|word| word.starts_with('{'))
            && command.is_some_and(|own| find_option(own, option[0]).is_some())
        {
            return None;
        }
        let end = rest.iter().position(|word| word == "--").unwrap_or(rest.len());
        let at = (0..end).find(|at| match_words(&option, &rest[*at..end], &mut captures))?;
        rest.drain(at..at + option.len());
    }
    let fill = |word| if word == REST { Some(rest.clone()) } else { fill_word(word, &captures).map(|word| vec![word]) };
    replacement.split_whitespace().map(fill).collect::<Option<Vec<_>>>().map(|parts| parts.concat())
}

/// In `lock stauts job`, the second word is meant as a verb. A hint must not offer to take a lock of that name.
fn takes_verb_for_name(root: &Command, head: &[&str], line: &[String]) -> bool {
    let ([command, second, ..], [_, word, ..]) = (head, line) else { return false };
    let command = root.find_subcommand(command).filter(|command| command.has_subcommands() && second.starts_with('{'));
    command.is_some_and(|command| {
        let own = command.get_subcommands().map(Command::get_name);
        let mut verbs = own.chain(command.get_arguments().filter_map(Arg::get_long)).chain(COMMON_VERBS.split(' '));
        verbs.any(|verb| strsim::osa_distance(verb, word) <= usize::from(verb.len() > 3))
    })
}

fn match_words(patterns: &[&'static str], words: &[String], captures: &mut Captures) -> bool {
    patterns.len() <= words.len()
        && patterns.iter().zip(words).all(|(pattern, word)| match_word(pattern, word, captures))
}

fn match_word(pattern: &'static str, word: &str, captures: &mut Captures) -> bool {
    if let Some((left, right)) = pattern.split_once('=') {
        let matches = |(name, value)| match_word(left, name, captures) && match_word(right, value, captures);
        return word.split_once('=').is_some_and(matches);
    }
    if pattern == "''" {
        return word.is_empty();
    }
    if pattern.starts_with('{') {
        captures.insert(pattern, word.to_owned());
        return !word.starts_with('-') || word == "-";
    }
    // Redis's words may have any case.
    pattern.split('|').any(|known| known == word || (!known.starts_with('-') && known.eq_ignore_ascii_case(word)))
}

fn fill_word(word: &str, captures: &Captures) -> Option<String> {
    let Some((start, end)) = word.find('{').zip(word.find('}')) else { return Some(word.to_owned()) };
    let value = match word[start..end].strip_suffix("-1") {
        Some(name) => captures.get(&*format!("{name}}}"))?.parse::<u64>().ok()?.checked_sub(1)?.to_string(),
        None => captures.get(&word[start..=end])?.clone(),
    };
    Some(format!("{}{value}{}", &word[..start], fill_word(&word[end + 1..], captures)?))
}

/// Corrects a command in capitals, or with two letters swapped, which clap finds too different in a short word.
fn correct_command(root: &Command, line: &[String]) -> Option<Vec<String>> {
    let (typed, rest) = line.split_first().filter(|(typed, _)| root.find_subcommand(typed).is_none())?;
    let typed = typed.to_ascii_lowercase();
    let is_swap = |name: &str| strsim::osa_distance(name, &typed) == 1 && strsim::levenshtein(name, &typed) == 2;
    let command =
        root.find_subcommand(&typed).or_else(|| root.get_subcommands().find(|one| is_swap(one.get_name())))?;
    Some([&[command.get_name().to_owned()], rest].concat())
}

/// Returns the values that may have a password after a colon.
fn list_logins(command: &Command, matches: &ArgMatches) -> Vec<String> {
    let is_login = |arg: &&Arg| arg.get_value_names().is_some_and(|names| names[0] == "NAME[:PASSWORD]");
    let values = command.get_arguments().filter(is_login).filter_map(|arg| matches.get_raw(arg.get_id().as_str()));
    let mut logins: Vec<_> = values.flatten().map(|login| login.to_string_lossy().into_owned()).collect();
    if let Some((name, inner)) = matches.subcommand() {
        logins.extend(command.find_subcommand(name).into_iter().flat_map(|command| list_logins(command, inner)));
    }
    logins
}

/// Returns `None` if a word may be a URL with a password.
fn format_line(words: &[String], logins: &[String]) -> Option<String> {
    let mut line = "tenure".to_owned();
    for (before, word) in [""].into_iter().chain(words.iter().map(String::as_str)).zip(words) {
        let shown = match before {
            "--token" => "TOKEN",
            _ if word.starts_with("--token=") => "--token=TOKEN",
            _ if logins.iter().any(|login| word == login || word.ends_with(&format!("={login}"))) => {
                word.split(':').next().unwrap_or_default()
            }
            _ if word.rsplit_once('@').is_some_and(|(start, _)| start.contains(':')) => return None,
            _ => word,
        };
        line = format!("{line} {}", quote(shown.as_bytes()));
    }
    Some(line)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// `tests/it/cli/newcomers` runs each guess in `guesses.txt`, and then the command that the hint suggests.
    #[test]
    fn every_row_has_a_guess_in_the_tests() {
        let mut unused: BTreeSet<_> = HABITS.iter().map(|(pattern, _)| *pattern).collect();
        let guesses = include_str!("../../../../tests/it/cli/newcomers/guesses.txt");
        for (guess, _) in guesses.lines().filter_map(|line| line.split_once('→')) {
            let words = guess.split_whitespace().map(|word| word.trim_matches('\'').to_owned()).collect();
            translate_and_trace(words, |pattern| _ = unused.remove(pattern));
        }
        assert_eq!(unused, BTreeSet::new());
    }

    #[test]
    fn hint_has_no_password_and_no_token() {
        let translate_line = |line: &str| translate(line.split(' ').map(str::to_owned).collect());
        assert_eq!(translate_line("user add ann:pw -w table").unwrap(), "tenure user add ann");
        assert_eq!(translate_line("import --from-etcd http://ann:pw@host -w table"), None);
        for (options, shown) in
            [("--user=ann:pw", "--user=ann"), ("--user ann:pw", "--user ann"), ("--token=t", "--token=TOKEN")]
        {
            let hint = translate_line(&format!("kv get k {options}"));
            assert_eq!(hint.unwrap().replace('\'', ""), format!("tenure get k {shown}"));
        }
    }

    #[test]
    fn line_without_a_counterpart_gets_no_hint() {
        let verbs = ["lock release a b c", "lock unlock job", "lock stauts job", "elect observe boss"];
        for line in ["get a b", "history k -n many", "kv get -nonsense k", "--ns", "set k v XX"].iter().chain(&verbs) {
            assert_eq!(translate(line.split(' ').map(str::to_owned).collect()), None, "{line}");
        }
    }
}
