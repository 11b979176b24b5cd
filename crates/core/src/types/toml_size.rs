//! Bounds the memory that parsing a TOML text takes.
//!
//! A limit on the text's length is not enough. The parser builds the whole document before it looks
//! at any key, and needs about 50 bytes for each token and a kilobyte for each table. So two bytes
//! such as `a.` can cost five hundred times their size.

use toml_parser::Source;
use toml_parser::lexer::TokenKind;

/// The most tokens in a text. A network file of the largest size has fewer, even if it is nothing
/// but lists of voters.
const TOKENS_MAX: usize = 500_000;
/// The most tables and lists in a text. Each part of a dotted name counts as one.
const TABLES_MAX: usize = 40_000;

/// A text has far more values than any file that the program reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("it has far more values, tables or lines than such a file can have")]
pub struct TooManyValuesError;

/// Call this before parsing a text that may be longer than 64 KiB. It allocates nothing, and stops
/// at the first token that is too many.
pub fn check(text: &str) -> Result<(), TooManyValuesError> {
    let mut tables = 0;
    let mut follows_bracket = false;
    for (position, token) in Source::new(text).lex().enumerate() {
        let kind = token.kind();
        // The two brackets of `[[name]]` make one table.
        let is_first_bracket = kind == TokenKind::LeftSquareBracket && !follows_bracket;
        follows_bracket = is_first_bracket;
        if is_first_bracket || matches!(kind, TokenKind::Dot | TokenKind::LeftCurlyBracket) {
            tables += 1;
        }
        if position >= TOKENS_MAX || tables > TABLES_MAX {
            return Err(TooManyValuesError);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use crate::types::network::Network;

    const NETWORK_FILE_BYTES_MAX: usize = 2 << 20;

    fn fill_file(piece: &str) -> String {
        piece.repeat(NETWORK_FILE_BYTES_MAX / piece.len())
    }

    #[test]
    fn file_full_of_tiny_values_or_tables_is_refused_before_it_is_parsed() {
        for piece in ["1,", "{a=1},", "[[[[1]]]],", "a.", "[[a]]\nb=1\n", "\n"] {
            let error = Network::parse(&fill_file(piece)).unwrap_err();
            assert_eq!(error.to_string(), TooManyValuesError.to_string(), "{piece}");
        }
    }

    #[test]
    fn file_full_of_voters_or_comments_passes() {
        let key = fixture::key(1).public();
        for piece in [
            format!("[[checkpoint.electorate]]\npublic_key = \"{key}\"\nweight = 1\n\n"),
            format!("{{ public_key = \"{key}\", weight = 1 }},\n"),
            "# ......... [[[[[[[ {{{{{{\n".to_owned(),
        ] {
            assert_eq!(check(&fill_file(&piece)), Ok(()), "{piece}");
        }
    }
}
