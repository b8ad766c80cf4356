//! Finds the options of a command that are nearest to one that it does not have. It must not know individual commands
//! or options.

use crate::args::ineffective::is_always_ignored;
use clap::{Arg, Command};
use std::cmp::Reverse;

const OPTIONS_MAX: usize = 3;
const LISTED_MAX: usize = 30;
/// Words that begin alike for this many letters count as the same, such as `recurse` and `recursive`.
const STEM_LETTERS: usize = 5;
/// Below this Jaro-Winkler similarity, two names have nothing to do with each other.
const SIMILARITY_MIN: f64 = 0.8;

/// Returns one line for each near option, with the first sentence of its help, so that you can tell whether it fits.
pub(super) fn describe_nearest_options(command: &Command, path: &str, typed: &str) -> Vec<String> {
    let typed = typed.trim_start_matches('-').split('=').next().unwrap_or_default().to_lowercase();
    let usable = command.get_arguments().filter(|arg| !arg.is_hide_set() && !is_always_ignored(path, arg));
    let mut ranked: Vec<_> = usable.filter_map(|arg| Some((rank_option(arg, &typed)?, arg))).collect();
    ranked.sort_by_key(|(rank, arg)| (Reverse(*rank), arg.is_global_set()));
    ranked.iter().take(OPTIONS_MAX).map(|(_, arg)| format!("{arg}: {}", summarize_help(arg))).collect()
}

/// Returns the names of the command's own options, unless there are none or too many for a tip.
pub(super) fn list_own_options(command: &Command) -> Option<String> {
    let own = command.get_arguments().filter(|arg| !arg.is_hide_set() && !arg.is_global_set());
    let names = Vec::from_iter(own.filter_map(Arg::get_long).filter(|name| !["help", "version"].contains(name)));
    (1..=LISTED_MAX).contains(&names.len()).then(|| format!("--{}", names.join(", --")))
}

/// From the worst reason to suggest an option to the best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Nearness {
    SimilarName,
    WordsInHelp(usize),
    WordInName,
    Misspelled,
}

fn rank_option(arg: &Arg, typed: &str) -> Option<Nearness> {
    let long = arg.get_long()?;
    let names = [vec![long], arg.get_all_aliases().unwrap_or_default()].concat();
    if names.iter().any(|name| super::is_likely_typo(typed, name)) {
        return Some(Nearness::Misspelled);
    }
    // Every command has the client options, so a short word such as `key` says too little about them.
    let mut typed_stems = list_stems(typed);
    typed_stems.retain(|stem| !arg.is_global_set() || stem.len() == STEM_LETTERS);
    let count_shared = |text: &str| {
        let stems = list_stems(text);
        typed_stems.iter().filter(|stem| stems.contains(stem)).count()
    };
    if names.iter().any(|name| count_shared(name) > 0) {
        return Some(Nearness::WordInName);
    }
    let help = summarize_help(arg);
    match count_shared(if arg.is_global_set() { help.split(',').next().unwrap_or_default() } else { &help }) {
        0 => (strsim::jaro_winkler(typed, long) >= SIMILARITY_MIN).then_some(Nearness::SimilarName),
        count => Some(Nearness::WordsInHelp(count)),
    }
}

fn list_stems(text: &str) -> Vec<String> {
    let words = text.split(|letter: char| !letter.is_alphanumeric()).filter(|word| word.len() > 2);
    words.map(|word| word.to_lowercase().trim_end_matches('s').chars().take(STEM_LETTERS).collect()).collect()
}

fn summarize_help(arg: &Arg) -> String {
    let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
    help.split(". ").next().unwrap_or_default().to_owned()
}

pub(super) fn find_option<'a>(command: &'a Command, word: &str) -> Option<&'a Arg> {
    command.get_arguments().find(|option| match word.strip_prefix("--") {
        Some(name) => {
            option.get_long() == Some(name) || option.get_all_aliases().is_some_and(|all| all.contains(&name))
        }
        None => option.get_short().is_some_and(|letter| word == format!("-{letter}")),
    })
}
