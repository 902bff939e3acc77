//! Scans the commands, operators, comments and here-documents of a shell command line.
//!
//! This is not a full parser: it accepts much that the shell will refuse. It only has to know the quoting at each
//! placeholder, and which words form a command.

use super::findings::{Evaluator, Extent, Findings, Word};
use super::hole::Quoting;
use super::token::{Kind, Token};
use super::{MARK, usage};

/// The maximum nesting depth of substitutions and quotes in a shell command line. The scanner recurses for each level,
/// so this bounds its stack.
const MAX_DEPTH: usize = 32;

/// The result of scanning a shell command line. The error says why its syntax cannot be understood.
pub(super) type Scan<T = ()> = Result<T, &'static str>;

pub(super) struct Scanner<'a> {
    pub rest: &'a [u8],
    pub found: &'a mut Findings,
}

/// What ends a list of commands.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    OfText,
    Parenthesis,
}

/// An open shell construct within which `)` does not end the enclosing `$(…)`.
#[derive(PartialEq, Eq)]
enum Open {
    Parenthesis,
    Case,
}

/// The operator of a redirection.
struct Redirection<'a> {
    text: &'a [u8],
    inline_text: Option<InlineText>,
}

/// Text within the command line that a redirection puts on stdin.
#[derive(PartialEq, Eq)]
enum InlineText {
    /// A here-string: `<<<`.
    String,
    /// A here-document: `<<`, or `<<-` if it strips tabs.
    Document { strips_tabs: bool },
}

/// A here-document whose text starts on the next line.
struct HereDocument {
    delimiter: Vec<u8>,
    is_quoted: bool,
    strips_tabs: bool,
    is_script: bool,
}

/// How many times a shell command line is scanned to find the variables that may hold the task's input. One pass is not
/// enough, because in a loop or a function a variable may be used earlier in the text than it is assigned. Each further
/// pass follows the input through one more such assignment.
const PASSES: usize = 4;

/// Scans the shell command line `text`, in which [`MARK`] stands for each placeholder. `are_inputs` says for each
/// placeholder whether its value comes from the task's sender.
pub(super) fn scan(text: &[u8], are_inputs: Vec<bool>) -> Scan<Findings> {
    let mut found = Findings::new(are_inputs);
    for pass in 1..=PASSES {
        Scanner::new(text, &mut found).commands(End::OfText)?;
        if pass < PASSES {
            found = found.next_pass();
        }
    }

    if found.holes.len() != found.are_inputs.len() {
        return Err("it contains a NUL byte");
    }
    Ok(found)
}

/// Returns the tokens of each list of commands in `text`: the script itself, and each substitution such as `$(…)`.
pub(super) fn tokenize(text: &[u8]) -> Scan<Vec<Vec<Token>>> {
    let mut found = Findings::default();
    Scanner::new(text, &mut found).commands(End::OfText)?;
    Ok(found.lists)
}

impl<'a> Scanner<'a> {
    pub(super) fn new(text: &'a [u8], found: &'a mut Findings) -> Self {
        Self { rest: text, found }
    }

    pub(super) fn next(&mut self) -> Option<u8> {
        let (byte, rest) = self.rest.split_first()?;
        self.rest = rest;
        Some(*byte)
    }

    /// Skips `prefix` if the remaining text starts with it, and returns whether it did.
    pub(super) fn eat(&mut self, prefix: &str) -> bool {
        let rest = self.rest.strip_prefix(prefix.as_bytes());
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    pub(super) fn take_while(&mut self, test: impl Fn(u8) -> bool) -> &'a [u8] {
        let length = self.rest.iter().take_while(|byte| test(**byte)).count();
        let taken;
        (taken, self.rest) = self.rest.split_at(length);
        taken
    }

    /// Calls `scan` for a construct that is nested within another construct. Fails if the nesting is too deep.
    pub(super) fn nested<T>(&mut self, scan: impl FnOnce(&mut Self) -> Scan<T>) -> Scan<T> {
        if self.found.depth == MAX_DEPTH {
            return Err("it has more than 32 levels of substitutions");
        }

        self.found.depth += 1;
        let scanned = scan(self)?;
        self.found.depth -= 1;
        Ok(scanned)
    }

    /// Scans `text`, which the shell takes from a part of this scanner's text. `position` converts a position in `text`
    /// to one in this scanner's text. Both count from the end.
    pub(super) fn excerpt(
        &mut self,
        text: &[u8],
        position: impl Fn(usize) -> usize,
        scan: impl FnOnce(&mut Scanner<'_>) -> Scan,
    ) -> Scan {
        let earlier_lists = self.found.lists.len();
        let earlier_arguments = self.found.input_arguments.len();
        scan(&mut Scanner::new(text, self.found))?;

        for token in self.found.lists[earlier_lists..].iter_mut().flatten() {
            token.from_end = position(token.from_end);
        }
        for extent in &mut self.found.input_arguments[earlier_arguments..] {
            extent.start = position(extent.start);
            extent.end = position(extent.end);
        }
        Ok(())
    }

    /// Scans a list of shell commands, up to the end of the text or the closing parenthesis, as `end` says.
    pub(super) fn commands(&mut self, end: End) -> Scan {
        // `open` is the stack of unclosed `(` and `case`. `documents` has the here-documents that the current line has
        // announced, whose text follows the next newline.
        let mut open = Vec::new();
        let mut documents = Vec::new();
        let mut tokens = Vec::new();

        loop {
            let words = self.command(&mut open, &mut documents, &mut tokens)?;
            self.examine_command(&words, end);

            // Consume the operator or newline that has ended the command.
            let from_end = self.rest.len();
            let kind = match self.next() {
                None if end == End::OfText => break,
                None => return Err("a `$(` is not closed"),
                Some(b'\n') => {
                    for document in documents.drain(..) {
                        self.here_document(&document)?;
                    }
                    Kind::Operator(b'\n')
                }
                Some(b'(') => {
                    self.found.is_in_array = tokens.last().is_some_and(Token::opens_array);
                    self.opening_parenthesis(&mut open)?
                }
                Some(b')') if open.is_empty() && end == End::Parenthesis => break,
                Some(b')') => {
                    // A stray `)`, or the `)` after a pattern of `case`, closes nothing.
                    open.pop_if(|open| *open == Open::Parenthesis);
                    self.found.is_in_array = false;
                    Kind::Operator(b')')
                }
                // `;`, `&` and `|` only separate commands.
                Some(symbol) => Kind::Operator(symbol),
            };
            tokens.push(Token { kind, from_end });
        }

        self.found.lists.push(tokens);
        Ok(())
    }

    /// Handles a `(` between commands: scans the arithmetic that it starts, or else adds it to `open`.
    fn opening_parenthesis(&mut self, open: &mut Vec<Open>) -> Scan<Kind> {
        // `((` starts arithmetic, except between `[[` and `]]`.
        let is_arithmetic = !self.found.is_in_test && self.eat("(");
        if is_arithmetic {
            self.double_parentheses()?;
            return Ok(Kind::Arithmetic);
        }

        open.push(Open::Parenthesis);
        Ok(Kind::Operator(b'('))
    }

    /// Records what the command `words`, which was just scanned, does with the task's input, and whether it defines a
    /// function.
    fn examine_command(&mut self, words: &[Word], end: End) {
        usage::examine(words, self.found);

        let prints_input = usage::prints_input(words);
        let is_piped = self.rest.starts_with(b"|") && !self.rest.starts_with(b"||");
        self.found.is_input_piped = prints_input && is_piped;

        // The parentheses around a command may be a `<(…)` that a loop reads.
        let may_feed_another_command = is_piped || end == End::Parenthesis;
        if prints_input && may_feed_another_command {
            self.found.has_input_on_stdin = true;
        }

        if let Some(function) = usage::defined_function(words, self.rest) {
            self.found.functions.insert(function.to_vec());
        }
    }

    /// Scans one shell command, up to the next operator or newline, and returns its words without the redirections.
    fn command(
        &mut self,
        open: &mut Vec<Open>,
        documents: &mut Vec<HereDocument>,
        tokens: &mut Vec<Token>,
    ) -> Scan<Vec<Word>> {
        let mut words = Vec::new();
        loop {
            self.skip_blanks();
            match self.rest {
                [b'#', ..] => self.comment(),
                // A process substitution is a word, not a redirection.
                [b'<' | b'>', b'(', ..] => words.push(self.word_token(tokens)?),
                [b'<' | b'>', ..] | [b'0'..=b'9' | b'&', b'<' | b'>', ..] => {
                    documents.extend(self.redirection(&words, tokens)?);
                }
                [] | [b'\n' | b';' | b'&' | b'|' | b'(' | b')', ..] => return Ok(words),
                _ => {
                    let word = self.word_token(tokens)?;
                    // Track `case`, because the `)` after its patterns closes no parenthesis. Only keywords may
                    // come before it.
                    if words.iter().all(usage::is_keyword) {
                        match &word.text[..] {
                            b"case" => open.push(Open::Case),
                            b"esac" if open.last() == Some(&Open::Case) => drop(open.pop()),
                            _ => {}
                        }
                    }
                    words.push(word);
                }
            }
        }
    }

    /// Scans a word of a command, and adds it to `tokens`.
    fn word_token(&mut self, tokens: &mut Vec<Token>) -> Scan<Word> {
        let start = self.rest;
        let mut word = self.word()?;
        word.extent = Extent {
            start: start.len(),
            end: self.rest.len(),
        };

        let kind = Kind::Word {
            text: word.text.clone(),
            is_bare: word.text == start[..start.len() - self.rest.len()],
            touches_parenthesis: self.rest.starts_with(b"("),
        };
        tokens.push(Token {
            kind,
            from_end: start.len(),
        });
        Ok(word)
    }

    fn skip_blanks(&mut self) {
        while self.eat(" ") || self.eat("\t") || self.eat("\\\n") {}
    }

    fn comment(&mut self) {
        for byte in self.take_while(|byte| byte != b'\n') {
            if *byte == MARK {
                self.placeholder(&mut Word::default(), Quoting::Comment);
            }
        }
    }

    /// Scans a redirection of the command that starts with `words`, and adds it to `tokens`. If it is `<<`, returns the
    /// here-document that will follow.
    fn redirection(
        &mut self,
        words: &[Word],
        tokens: &mut Vec<Token>,
    ) -> Scan<Option<HereDocument>> {
        let from_end = self.rest.len();
        let descriptor = self.take_while(|byte| byte.is_ascii_digit() || byte == b'&');
        let operator = self.redirection_operator();

        // Scan the word after the operator. `typed` is that word with its quotes.
        self.skip_blanks();
        let start = self.rest;
        let target = self.word()?;
        let typed = &start[..start.len() - self.rest.len()];
        if operator.text == b">&" && target.has_input() {
            return Err("bash expands the name after `>&` twice; write `> FILE 2>&1`");
        }

        let kind = Kind::Redirection {
            descriptor: descriptor.to_vec(),
            operator: operator.text.to_vec(),
            target: target.text.clone(),
        };
        tokens.push(Token { kind, from_end });

        let is_script = usage::reads_script(words);
        if operator.inline_text == Some(InlineText::String) && target.has_input() {
            self.found.has_input_on_stdin = true;
            // A shell would run its stdin as code.
            if is_script {
                self.found.evaluator.get_or_insert(Evaluator::Shell);
            }
        }

        let Some(InlineText::Document { strips_tabs }) = operator.inline_text else {
            return Ok(None);
        };
        if typed.iter().any(|byte| [MARK, b'$', b'`'].contains(byte)) {
            return Err("the delimiter of a here-document must be plain text");
        }
        Ok(Some(HereDocument {
            delimiter: target.text,
            is_quoted: typed.iter().any(|byte| br#"'"\"#.contains(byte)),
            strips_tabs,
            is_script,
        }))
    }

    fn redirection_operator(&mut self) -> Redirection<'a> {
        let start = self.rest;
        let inline_text = if self.eat("<<<") {
            Some(InlineText::String)
        } else if self.eat("<<") {
            let strips_tabs = self.eat("-");
            Some(InlineText::Document { strips_tabs })
        } else {
            None
        };

        self.take_while(|byte| b"<>&|".contains(&byte));
        Redirection {
            text: &start[..start.len() - self.rest.len()],
            inline_text,
        }
    }

    /// Consumes the lines of `document` and its delimiter, and returns the lines before the delimiter.
    fn take_document_text(&mut self, document: &HereDocument) -> &'a [u8] {
        let start = self.rest;
        while !self.rest.is_empty() {
            let line_offset = start.len() - self.rest.len();
            if document.strips_tabs {
                self.take_while(|byte| byte == b'\t');
            }
            let line = self.take_while(|byte| byte != b'\n');
            self.next();

            if line == document.delimiter {
                return &start[..line_offset];
            }
        }

        // Without its delimiter, the document extends to the end of the text.
        start
    }

    /// Scans the lines of `document`, up to and including its delimiter.
    fn here_document(&mut self, document: &HereDocument) -> Scan {
        let start = self.rest.len();
        let text = self.take_document_text(document);
        if document.is_quoted && text.contains(&MARK) {
            return Err(
                "a here-document with a quoted delimiter cannot hold a placeholder; if the braces are meant \
                 literally, choose another placeholder, as with -I @@; otherwise remove the quotes",
            );
        }

        // The shell expands the text only if the delimiter has no quotes.
        let mut word = Word::default();
        if !document.is_quoted {
            let position = |from_end| start - text.len() + from_end;
            self.excerpt(text, position, |inner| {
                inner.expanded_text(&mut word, Quoting::Text)
            })?;
        }

        self.found.has_input_on_stdin |= word.has_input();
        if document.is_script && word.has_input() {
            self.found.evaluator.get_or_insert(Evaluator::Shell);
        }
        Ok(())
    }
}
