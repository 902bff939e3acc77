//! The words and operators of a list of shell commands, with their positions.

/// A word or an operator. The commands in a word's substitutions form lists of their own.
pub(super) struct Token {
    pub kind: Kind,
    /// Where the token begins, as the number of bytes from there to the end of the script.
    pub from_end: usize,
}

#[derive(PartialEq, Eq)]
pub(super) enum Kind {
    Word {
        /// The text, as in `Word::text`.
        text: Vec<u8>,
        /// Whether the word has no quotes, so that it can be a keyword.
        is_bare: bool,
        /// Whether `(` follows without a space, as in `a=(1 2)` and `@(a|b)`.
        touches_parenthesis: bool,
    },
    Redirection {
        /// What stands before the operator: a number, `&` or nothing.
        descriptor: Vec<u8>,
        /// Such as `>`, `>>`, `>|`, `>&` or `<<<`.
        operator: Vec<u8>,
        /// The text of the word after the operator, as in `Word::text`.
        target: Vec<u8>,
    },
    /// `(( … ))`.
    Arithmetic,
    /// One of `;&|()` or a newline. A longer operator such as `&&` is several tokens. The list of `<(…)` or `>(…)`
    /// begins with `<` or `>`, and ends with `)`.
    Operator(u8),
}

impl Token {
    /// Returns the text of a word.
    pub(super) fn text(&self) -> Option<&[u8]> {
        match &self.kind {
            Kind::Word { text, .. } => Some(text),
            _ => None,
        }
    }

    /// Whether this is the word `keyword`, without quotes.
    pub(super) fn is(&self, keyword: &str) -> bool {
        matches!(&self.kind, Kind::Word { text, is_bare: true, .. } if text == keyword.as_bytes())
    }

    /// Whether this is one of the `keywords`, which are separated by spaces.
    pub(super) fn is_one_of(&self, keywords: &str) -> bool {
        keywords.split(' ').any(|keyword| self.is(keyword))
    }

    /// Whether the values of an array follow, as after the `a=` of `a=(1 2)`.
    pub(super) fn opens_array(&self) -> bool {
        matches!(&self.kind, Kind::Word { text, touches_parenthesis: true, .. } if text.ends_with(b"="))
    }

    /// Whether this is the first token in the list of `<(…)` or `>(…)`.
    pub(super) fn opens_substitution(&self) -> bool {
        self.is_operator(b'<') || self.is_operator(b'>')
    }

    pub(super) fn is_operator(&self, symbol: u8) -> bool {
        self.kind == Kind::Operator(symbol)
    }
}
