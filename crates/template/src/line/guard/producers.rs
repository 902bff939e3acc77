//! Finds the *producers* in a list of commands: each simple command, `( )` or `{ }` before a `|`.
//!
//! A loop, `if` or `case` before a `|` is no producer, because its exit code is merely that of its last test. The
//! pipelines inside it have producers of their own.

use super::Dialect;
use crate::line::findings::is_name;
use crate::line::token::{Kind, Token};

/// The keywords that a command or a pipeline follows.
pub(super) const INTRODUCERS: &str = "! if then elif else while until do";

pub(super) struct Producer<'a> {
    pub tokens: &'a [Token],
    /// The later commands of the pipeline.
    pub readers: &'a [Token],
    /// The positions of the first token and of the `|`.
    pub start: usize,
    pub end: usize,
    /// Whether the operator is `|&`.
    pub pipes_stderr: bool,
}

pub(super) fn find(tokens: &[Token], dialect: Dialect) -> Vec<Producer<'_>> {
    let mut parser = Parser {
        tokens,
        at: 0,
        dialect,
        levels: vec![Level::default()],
        producers: Vec::new(),
    };

    while let Some(token) = parser.advance() {
        parser.read(token);
    }
    parser.end_pipeline();
    parser.producers
}

/// The state of the whole list, or of a compound command in it that is still open.
#[derive(Default)]
struct Level {
    is_case: bool,
    /// Whether this is a `for` loop before its `do`, for which bash also accepts `{`.
    awaits_body: bool,
    command: Command,
    /// The producers of the current pipeline, as the indexes of their first token and of their `|`.
    producers: Vec<(usize, usize)>,
}

/// How far the current command has been read.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Command {
    /// A pipeline can begin.
    #[default]
    Awaited,
    AwaitedAfterPipe,
    /// A command that can be a producer has begun at this index.
    Begun(usize),
    /// A compound command that is no producer, such as a loop or `[[ … ]]`.
    OtherCompound,
    /// Words that are no command, such as the list of a `for` loop.
    OtherWords,
}

struct Parser<'a> {
    tokens: &'a [Token],
    /// The index of the next token.
    at: usize,
    dialect: Dialect,
    levels: Vec<Level>,
    producers: Vec<Producer<'a>>,
}

impl<'a> Parser<'a> {
    fn advance(&mut self) -> Option<&'a Token> {
        let token = self.tokens.get(self.at)?;
        self.at += 1;
        Some(token)
    }

    /// Skips the next token if it passes `test`, and returns whether it did.
    fn eat(&mut self, test: impl Fn(&Token) -> bool) -> bool {
        let is_found = self.tokens.get(self.at).is_some_and(test);
        self.at += usize::from(is_found);
        is_found
    }

    fn skip_past(&mut self, test: impl Fn(&Token) -> bool) {
        while self.advance().is_some_and(|token| !test(token)) {}
    }

    /// Whether the operator at `index` goes on with `symbol`, as the first `|` of `||` does.
    fn goes_on_with(&self, index: usize, symbol: u8) -> bool {
        let follows = |next: &Token| next.from_end + 1 == self.tokens[index].from_end;
        let next = self.tokens.get(index + 1);
        next.is_some_and(|next| next.is_operator(symbol) && follows(next))
    }

    fn command(&self) -> Command {
        self.levels
            .last()
            .map_or(Command::OtherWords, |level| level.command)
    }

    fn set_command(&mut self, command: Command) {
        if let Some(level) = self.levels.last_mut() {
            level.command = command;
        }
    }

    fn awaits_command(&self) -> bool {
        matches!(self.command(), Command::Awaited | Command::AwaitedAfterPipe)
    }

    /// Reads `token`, which is the one before `at`.
    fn read(&mut self, token: &Token) {
        match token.kind {
            Kind::Word { .. } => self.read_word(token),
            Kind::Redirection { .. } if self.awaits_command() => {
                self.set_command(Command::Begun(self.at - 1));
            }
            Kind::Redirection { .. } => {}
            Kind::Arithmetic => self.set_command(Command::OtherCompound),
            Kind::Operator(b'(') => self.read_parenthesis(),
            Kind::Operator(b')') => self.close(),
            Kind::Operator(b'|') if !self.goes_on_with(self.at - 1, b'|') => self.read_pipe(),
            Kind::Operator(b'\n') if self.command() == Command::AwaitedAfterPipe => {}
            Kind::Operator(symbol) => self.read_separator(symbol),
        }
    }

    fn read_word(&mut self, word: &Token) {
        // A keyword can also follow a compound command directly, as in `if (a) then { b; } fi`.
        if self.follows_compound() && word.is_one_of("then elif else do fi done esac }") {
            self.end_pipeline();
        }

        let is_keyword = self.awaits_command() && self.read_keyword(word);
        if is_keyword {
            return;
        }

        if self.awaits_command() {
            self.set_command(Command::Begun(self.at - 1));
        }
        self.skip_subscript(word);
        self.skip_pattern_or_array(word);
    }

    /// Whether the current command is a compound command that has just been closed.
    fn follows_compound(&self) -> bool {
        match self.command() {
            Command::Begun(start) => {
                self.tokens[start].is("{") || self.tokens[start].is_operator(b'(')
            }
            Command::OtherCompound => true,
            Command::Awaited | Command::AwaitedAfterPipe | Command::OtherWords => false,
        }
    }

    /// Reads `word`, which stands where a command can begin, if it is a keyword. Returns whether it is one.
    fn read_keyword(&mut self, word: &Token) -> bool {
        let is_timed = self.dialect == Dialect::Bash && self.command() == Command::Awaited;

        if word.is_one_of("do {") && self.begin_loop_body() {
            return true;
        }

        if word.is("{") {
            self.open(Command::Begun(self.at - 1));
        } else if word.is_one_of("if while until") {
            self.open(Command::OtherCompound);
        } else if word.is_one_of("for select") {
            self.open_loop();
        } else if word.is("case") {
            self.open_case();
        } else if word.is_one_of("} fi done esac") {
            self.close();
        } else if word.is("[[") && self.dialect == Dialect::Bash {
            self.skip_past(|token| token.is("]]"));
            self.set_command(Command::OtherCompound);
        } else if word.is("function") {
            self.advance();
        } else if word.is("time") && is_timed {
            self.eat(|token| token.is("-p"));
            self.eat(|token| token.is("--"));
        } else if word.is("coproc") {
            self.set_command(Command::OtherWords);
        } else {
            return word.is_one_of(INTRODUCERS);
        }
        true
    }

    /// Opens a `for` loop, and reads its variable. The words of its list are no command.
    fn open_loop(&mut self) {
        self.set_command(Command::OtherCompound);
        self.levels.push(Level {
            awaits_body: true,
            ..Level::default()
        });

        self.advance();
        if self.tokens.get(self.at).is_some_and(|token| token.is("in")) {
            self.set_command(Command::OtherWords);
        }
    }

    /// Returns whether a `for` loop has awaited its body.
    fn begin_loop_body(&mut self) -> bool {
        self.levels
            .last_mut()
            .is_some_and(|level| std::mem::take(&mut level.awaits_body))
    }

    /// Skips the rest of an assignment such as `a[i | 1]=x`, of which `word` is the start.
    fn skip_subscript(&mut self, word: &Token) {
        let text = word.text().unwrap_or_default();
        let name_length = text.iter().take_while(|byte| is_name(**byte)).count();
        if name_length == 0 || text.get(name_length) != Some(&b'[') || text.contains(&b']') {
            return;
        }

        let ends_subscript = |token: &Token| {
            let text = token.text().unwrap_or_default();
            text.windows(2).any(|pair| pair == b"]=" || pair == b"]+")
        };
        let mut line = self.tokens[self.at..]
            .iter()
            .take_while(|token| !token.is_operator(b';') && !token.is_operator(b'\n'));
        self.at += line.position(ends_subscript).unwrap_or(0);
    }

    /// Skips the parentheses that are a part of `word`, as in `a=(1 2)` and `@(a|b)`.
    fn skip_pattern_or_array(&mut self, word: &Token) {
        if let Kind::Word {
            text,
            touches_parenthesis: true,
            ..
        } = &word.kind
            && text.last().is_some_and(|last| b"=@!?*+".contains(last))
        {
            self.advance();
            self.skip_to_closing_parenthesis();
        }
    }

    fn skip_to_closing_parenthesis(&mut self) {
        let mut depth = 1_usize;
        while depth > 0
            && let Some(token) = self.advance()
        {
            depth += usize::from(token.is_operator(b'('));
            depth -= usize::from(token.is_operator(b')'));
        }
    }

    fn read_parenthesis(&mut self) {
        let defines_function = self.eat(|token| token.is_operator(b')'));
        if defines_function {
            self.set_command(Command::Awaited);
        } else if self.awaits_command() {
            self.open(Command::Begun(self.at - 1));
        } else {
            self.open(Command::OtherCompound);
        }
    }

    fn read_pipe(&mut self) {
        let pipe = self.at - 1;
        if let Some(level) = self.levels.last_mut()
            && let Command::Begun(start) = level.command
        {
            level.producers.push((start, pipe));
        }

        self.at += usize::from(self.goes_on_with(pipe, b'&'));
        self.set_command(Command::AwaitedAfterPipe);
    }

    /// Reads an operator that ends a pipeline, and begins with `symbol`.
    fn read_separator(&mut self, symbol: u8) {
        self.end_pipeline();

        let first = self.at - 1;
        let is_long = self.goes_on_with(first, symbol) || self.goes_on_with(first, b'&');
        let is_in_case = self.levels.last().is_some_and(|level| level.is_case);
        if is_long && symbol == b'|' {
            self.advance();
        } else if is_long && symbol == b';' && is_in_case {
            // The operator is `;;`, `;&` or `;;&`.
            while self.eat(|token| token.is_operator(b';') || token.is_operator(b'&')) {}
            self.skip_patterns();
        }
    }

    /// Opens a compound command, which is `command` in its own pipeline.
    fn open(&mut self, command: Command) {
        self.set_command(command);
        self.levels.push(Level::default());
    }

    fn open_case(&mut self) {
        self.set_command(Command::OtherCompound);
        self.levels.push(Level {
            is_case: true,
            ..Level::default()
        });

        self.advance();
        self.skip_past(|token| token.is("in"));
        self.skip_patterns();
    }

    /// Skips the patterns before the next commands of a `case`, in which `|` is no pipe.
    fn skip_patterns(&mut self) {
        while self.eat(|token| token.is_operator(b'\n')) {}
        if self
            .tokens
            .get(self.at)
            .is_some_and(|token| token.is("esac"))
        {
            return;
        }

        self.eat(|token| token.is_operator(b'('));
        self.skip_to_closing_parenthesis();
    }

    fn close(&mut self) {
        self.end_pipeline();
        if self.levels.len() > 1 {
            self.levels.pop();
        }
    }

    /// Ends the current pipeline with the token before `at`.
    fn end_pipeline(&mut self) {
        self.set_command(Command::Awaited);
        let found = self
            .levels
            .last_mut()
            .map(|level| std::mem::take(&mut level.producers));

        for (start, pipe) in found.into_iter().flatten() {
            self.producers.push(Producer {
                tokens: &self.tokens[start..pipe],
                readers: &self.tokens[pipe..self.at],
                start: self.tokens[start].from_end,
                end: self.tokens[pipe].from_end,
                pipes_stderr: self.goes_on_with(pipe, b'&'),
            });
        }
    }
}
