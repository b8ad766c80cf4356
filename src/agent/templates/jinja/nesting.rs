//! Finds a quoted value that the file puts inside quotes of its own. There, the value's quotes do not protect it, so a
//! shell runs its `$(…)`.
//!
//! Invariant: the result depends only on the template, and on which values have several lines. This module must not
//! know how text is quoted.

use super::quote::Syntax;

/// What `quote` returns in the rendering that is searched. A filter that escapes it or takes its quotes off changes it.
const STAND_IN: &str = "\"\u{1}\"";
/// Follows `STAND_IN` if the value has several lines. These could end a comment or a here-document.
const LINE_BREAK_MARK: char = '\u{2}';

pub(super) fn choose_stand_in(value: &str) -> String {
    STAND_IN.chars().chain(value.contains('\n').then_some(LINE_BREAK_MARK)).collect()
}

/// Returns the number of the first line in which a stand-in's quotes do not protect its value.
pub(super) fn find_nested_quote(output: &str, syntax: Syntax) -> Option<usize> {
    let mut scanner = Scanner { is_shell: syntax == Syntax::Shell, ..Scanner::default() };
    output.lines().position(|line| scanner.has_nested_quote(line)).map(|at| at + 1)
}

#[derive(Default)]
struct Scanner<'a> {
    is_shell: bool,
    /// The characters that close the open quotes and parentheses, the innermost last.
    closers: Vec<char>,
    /// Whether the open quote began as `$'`.
    has_escapes: bool,
    here_document: Option<HereDocument<'a>>,
}

struct HereDocument<'a> {
    last_line: &'a str,
    is_expanded: bool,
}

impl<'a> Scanner<'a> {
    fn has_nested_quote(&mut self, line: &'a str) -> bool {
        if let Some(HereDocument { last_line, is_expanded }) = self.here_document {
            self.here_document.take_if(|_| line.trim() == last_line);
            return is_expanded && line.contains(STAND_IN) || line.contains(LINE_BREAK_MARK);
        }
        // Only in a shell do we know that a quote goes on in the next line.
        if !self.is_shell {
            self.closers.clear();
        }
        let (mut rest, mut previous) = (line, ' ');
        while let Some(c) = rest.chars().next() {
            let open = self.closers.last().copied();
            let is_quoted = matches!(open, Some('"' | '\''));
            if let Some(after) = rest.strip_prefix(STAND_IN) {
                // Outside a shell, a quote that is never closed is an apostrophe or an inch.
                if open.is_some_and(|quote| is_quoted && (self.is_shell || after.contains(quote))) {
                    return true;
                }
                (rest, previous) = (after, '"');
                continue;
            }
            rest = &rest[c.len_utf8()..];
            match c {
                _ if open == Some(c) => drop(self.closers.pop()),
                '\\' if self.has_escapes => rest = rest.strip_prefix(['\'', '\\']).unwrap_or(rest),
                _ if open == Some('\'') => {}
                '\\' => rest = rest.strip_prefix(['"', '\'', '\\', '$', '#']).unwrap_or(rest),
                '(' if self.is_shell && (previous == '$' || !is_quoted) => self.closers.push(')'),
                _ if is_quoted => {}
                '\'' if !self.is_shell && previous.is_alphanumeric() => {}
                '"' | '\'' => self.closers.push(c),
                '#' if previous.is_whitespace() => return self.is_shell && rest.contains(LINE_BREAK_MARK),
                // In `((…))`, this is a shift.
                '<' if self.is_shell && previous != '<' && !self.closers.ends_with(&[')', ')']) => {
                    self.here_document = parse_here_document(rest).or(self.here_document.take());
                }
                _ => {}
            }
            self.has_escapes =
                self.closers.last() == Some(&'\'') && (self.has_escapes || !is_quoted && previous == '$');
            previous = c;
        }
        false
    }
}

/// `rest` follows the first `<` of `<<EOF`. A name that begins with a digit is part of a calculation.
fn parse_here_document(rest: &str) -> Option<HereDocument<'_>> {
    let word = rest.strip_prefix('<')?.trim_start_matches('-').trim_start();
    let name = word.trim_start_matches(['\'', '"', '\\']);
    let last_line = name.split(|c: char| c.is_whitespace() || "'\";|&<>()".contains(c)).next()?;
    last_line.starts_with(char::is_alphabetic).then_some(HereDocument { last_line, is_expanded: name == word })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The shell decides: a value is safe exactly where it arrives as it is.
    #[test]
    fn quote_is_nested_where_a_shell_would_change_the_value() {
        let quoted = Syntax::Shell.quote("a$(echo RAN) b", None).unwrap().to_string();
        for script in [
            "v=@; echo \"$v\"",
            "v=\"@\"; echo \"$v\"",
            "echo 'x @'",
            "echo \"a\nb @\"",
            "# don't\necho @ # it's \"",
            "echo \"it's\" \\\" @ 'a\\' @",
            "echo \"$(echo @)\" $((1<<2)) @",
            "echo \"$(echo \"@\")\"",
            "cat <<EOF\nv=@\nEOF",
            "n=1; echo $((1<<n))\ncat <<END-1\nx\nEND-1\necho @",
            "cat <<-'EOF'\nit's v=@\nEOF\necho @",
        ] {
            let output = std::process::Command::new("sh").args(["-c", &script.replace('@', &quoted)]).output().unwrap();
            let is_changed = !String::from_utf8(output.stdout).unwrap().contains("$(echo RAN) b");
            let found = find_nested_quote(&script.replace('@', STAND_IN), Syntax::Shell);
            assert_eq!(found.is_some(), is_changed, "{script}");
        }
    }

    #[test]
    fn several_lines_may_not_end_a_comment_or_a_here_document() {
        for script in ["# was @", "cat <<'EOF'\n@\nEOF"] {
            let find = |value| find_nested_quote(&script.replace('@', &choose_stand_in(value)), Syntax::Shell);
            assert!(find("a").is_none() && find("a\nEOF\nb").is_some(), "{script}");
        }
        let script = format!("a=$'it\\'s'; b={}", choose_stand_in("a\nb"));
        assert_eq!(find_nested_quote(&script, Syntax::Shell), None);
    }

    #[test]
    fn other_files_may_have_apostrophes() {
        for (text, line) in [
            ("a: @\nb: \"x @\"", Some(2)),
            ("run: sh -c 'echo @'", Some(1)),
            ("{\"a\": @, \"b\\\"\": [@, @]}", None),
            ("Ann's is @, Bob's @\n'90s: @\nb: @ # \"@\"", None),
        ] {
            assert_eq!(find_nested_quote(&text.replace('@', STAND_IN), Syntax::Unknown), line, "{text}");
        }
    }
}
