//! Splits a shell script into its words, for the checks that ask where a word begins.

use super::scanner::tokenize;
use super::token::Kind;
use crate::parse::Syntax;

/// Returns the words of `script` and the targets of its redirections, without their quotes. `$` stands for each
/// placeholder and substitution. A script that cannot be scanned has no words.
pub(crate) fn word_texts(script: &[u8], syntax: &Syntax) -> Vec<Vec<u8>> {
    let lists = tokenize(&super::marked(&syntax.parse(script))).unwrap_or_default();

    let texts = lists
        .into_iter()
        .flatten()
        .filter_map(|token| match token.kind {
            Kind::Word { text, .. } | Kind::Redirection { target: text, .. } => Some(text),
            _ => None,
        });
    texts.collect()
}
