//! Fuzzes the `.env` reader, with each input as a file and as a quoted value that must come back unchanged. It includes
//! the reader's source file, so it must not depend on the program.

#![no_main]

mod formats;

use formats::client;

libfuzzer_sys::fuzz_target!(|text: &str| {
    formats::check_lines(text, formats::parse_env);
    let single = format!("'{}'", text.replace('\'', r"'\''"));
    let double = format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\""));
    for quoted in [single, double] {
        let file = format!("A={quoted}\nB={quoted}\n");
        let pairs = formats::parse_env(&file).expect("a valid file").pairs;
        assert_eq!(pairs.iter().map(|pair| &pair.value).collect::<Vec<_>>(), [text.as_bytes(); 2], "{file}");
    }
});
