//! Finds line numbers in a file's text. It must not know the file's format.

/// Newlines are counted per block, so that a file of nothing but newlines needs no large table.
const BLOCK_BYTES: usize = 256;

pub(super) struct LineIndex<'t> {
    text: &'t str,
    /// The line number at the start of each block.
    block_lines: Vec<usize>,
}

impl<'t> LineIndex<'t> {
    pub(super) fn new(text: &'t str) -> Self {
        let ends = text.as_bytes().chunks(BLOCK_BYTES).scan(1, |line, block| {
            *line += count_newlines(block);
            Some(*line)
        });
        Self { text, block_lines: std::iter::once(1).chain(ends).collect() }
    }

    pub(super) fn line_at_offset(&self, offset: usize) -> usize {
        let block = offset / BLOCK_BYTES;
        self.block_lines[block] + count_newlines(&self.text.as_bytes()[block * BLOCK_BYTES..offset])
    }

    /// Returns the line on which `part` starts. It must be a slice of the text.
    pub(super) fn line_of_slice(&self, part: &str) -> usize {
        self.line_at_offset(part.as_ptr().addr() - self.text.as_ptr().addr())
    }
}

/// Returns the line of the first character that is not white space, or 1 if there is none.
pub(super) fn first_content_line(text: &str) -> usize {
    text.find(|c: char| !c.is_whitespace()).map_or(0, |at| count_newlines(&text.as_bytes()[..at])) + 1
}

pub(super) fn count_newlines(bytes: &[u8]) -> usize {
    bytes.iter().filter(|byte| **byte == b'\n').count()
}

/// Normalizes all line endings to Unix style.
pub(super) fn normalize_line_endings(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}
