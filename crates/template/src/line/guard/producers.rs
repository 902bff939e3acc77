//! Finds the *producers* in a list of commands: each simple command, `( )` or `{ }` before a `|` or at the end of a
//! *substitution*, which is `<(…)` or `>(…)`.
//!
//! A loop, `if` or `case` is no producer, because its exit code is merely that of its last test. The pipelines inside it
//! have producers of their own.

use super::Dialect;
use super::deciders::{Deciders, Joint};
use crate::line::findings::is_name;
use crate::line::token::{Kind, Token};
use std::mem::take;

/// The keywords that a command or a pipeline follows.
pub(super) const INTRODUCERS: &str = "! if then elif else while until do";

pub(super) struct Producer<'a> {
    pub tokens: &'a [Token],
    /// The commands whose failure would be the producer's exit code. Each slice begins with such a command.
    pub deciders: Vec<&'a [Token]>,
    /// The later commands of the pipeline.
    pub readers: &'a [Token],
    /// The positions of the first token, and of the `|` or `)` after the last token.
    pub start: usize,
    pub end: usize,
    pub outlet: Outlet,
}

/// Where the output of a producer goes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outlet {
    Pipe,
    /// `|&`.
    PipeWithStderr,
    /// The producer is the last command of a substitution.
    LastOfSubstitution,
    /// The producer is all that stands in a substitution.
    WholeSubstitution,
}

/// The producers of one list of commands.
pub(super) struct Producers<'a> {
    pub before_pipes: Vec<Producer<'a>>,
    /// Only the list of a substitution has these: its last command, and the whole list.
    pub last: Option<Producer<'a>>,
    pub whole: Option<Producer<'a>>,
}

pub(super) fn find(all_tokens: &[Token], dialect: Dialect) -> Producers<'_> {
    let (tokens, closing) = match all_tokens {
        [opening, tokens @ .., closing] if opening.opens_substitution() => (tokens, Some(closing)),
        _ => (all_tokens, None),
    };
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

    let (last, whole) = closing.and_then(|end| parser.end_substitution(end)).unzip();
    Producers {
        before_pipes: parser.producers,
        last,
        whole,
    }
}

/// The state of the whole list, or of a compound command in it that is still open.
#[derive(Default)]
struct Level {
    is_case: bool,
    /// Whether this is a `for` loop before its `do`, for which bash also accepts `{`.
    awaits_body: bool,
    command: Command,
    /// The command that was begun last, even if it has ended.
    last_command: Command,
    /// How the next command is joined to the last.
    joint: Joint,
    deciders: Deciders,
    /// The producers of the current pipeline.
    producers: Vec<OpenProducer>,
}

/// A producer whose readers have not been read yet, as indexes of tokens.
struct OpenProducer {
    start: usize,
    pipe: usize,
    deciders: Vec<usize>,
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

    fn set_joint(&mut self, joint: Joint) {
        if let Some(level) = self.levels.last_mut() {
            level.joint = joint;
        }
    }

    /// Begins `command`. `decider` is its first token, unless the commands within it decide its exit code.
    fn begin(&mut self, command: Command, decider: Option<usize>) {
        if let Some(level) = self.levels.last_mut() {
            level.command = command;
            level.last_command = command;
            level.deciders.begin_command(take(&mut level.joint));
            level.deciders.add(decider);
        }
    }

    fn begin_simple_command(&mut self) {
        self.begin(Command::Begun(self.at - 1), Some(self.at - 1));
    }

    /// Begins `[[ … ]]` or `(( … ))`.
    fn begin_test(&mut self) {
        self.begin(Command::OtherCompound, Some(self.at - 1));
    }

    fn end_branch(&mut self) {
        if let Some(level) = self.levels.last_mut() {
            level.deciders.end_branch();
        }
    }

    fn awaits_command(&self) -> bool {
        matches!(self.command(), Command::Awaited | Command::AwaitedAfterPipe)
    }

    /// Reads `token`, which is the one before `at`.
    fn read(&mut self, token: &Token) {
        match token.kind {
            Kind::Word { .. } => self.read_word(token),
            Kind::Redirection { .. } if self.awaits_command() => self.begin_simple_command(),
            Kind::Redirection { .. } => {}
            Kind::Arithmetic => self.begin_test(),
            Kind::Operator(b'(') => self.read_parenthesis(),
            Kind::Operator(b')') => self.close(),
            Kind::Operator(b'|') if !self.goes_on_with(self.at - 1, b'|') => self.read_pipe(),
            Kind::Operator(b'\n') if self.awaits_command() => {}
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
            self.begin_simple_command();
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
            self.begin_test();
            self.skip_past(|token| token.is("]]"));
        } else if word.is_one_of("elif else") {
            self.end_branch();
        } else if word.is("function") {
            self.advance();
        } else if word.is("time") && is_timed {
            self.eat(|token| token.is("-p"));
            self.eat(|token| token.is("--"));
        } else if word.is("coproc") {
            self.begin(Command::OtherWords, None);
        } else {
            return word.is_one_of(INTRODUCERS);
        }
        true
    }

    /// Opens a `for` loop, and reads its variable. The words of its list are no command.
    fn open_loop(&mut self) {
        self.begin(Command::OtherCompound, None);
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
            .is_some_and(|level| take(&mut level.awaits_body))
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
            level.producers.push(OpenProducer {
                start,
                pipe,
                deciders: level.deciders.of_current_command(),
            });
        }

        self.at += usize::from(self.goes_on_with(pipe, b'&'));
        self.set_command(Command::AwaitedAfterPipe);
        self.set_joint(Joint::Piped);
    }

    /// Reads an operator that ends a pipeline, and begins with `symbol`.
    fn read_separator(&mut self, symbol: u8) {
        self.end_pipeline();

        let first = self.at - 1;
        let is_long = self.goes_on_with(first, symbol) || self.goes_on_with(first, b'&');
        let is_in_case = self.levels.last().is_some_and(|level| level.is_case);
        if is_long && symbol == b'|' {
            self.advance();
        } else if is_long && symbol == b'&' {
            self.advance();
            self.set_joint(Joint::Chained);
        } else if is_long && symbol == b';' && is_in_case {
            // The operator is `;;`, `;&` or `;;&`.
            self.end_branch();
            while self.eat(|token| token.is_operator(b';') || token.is_operator(b'&')) {}
            self.skip_patterns();
        }
    }

    /// Opens a compound command, which is `command` in its own pipeline.
    fn open(&mut self, command: Command) {
        self.begin(command, None);
        self.levels.push(Level::default());
    }

    fn open_case(&mut self) {
        self.begin(Command::OtherCompound, None);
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
        if let [.., outer, inner] = &mut self.levels[..] {
            outer.deciders.add(inner.deciders.finish());
            self.levels.pop();
        }
    }

    /// Ends the current pipeline with the token before `at`.
    fn end_pipeline(&mut self) {
        self.set_command(Command::Awaited);
        let found = self
            .levels
            .last_mut()
            .map(|level| take(&mut level.producers));

        for open in found.into_iter().flatten() {
            let outlet = if self.goes_on_with(open.pipe, b'&') {
                Outlet::PipeWithStderr
            } else {
                Outlet::Pipe
            };
            self.producers.push(Producer {
                tokens: &self.tokens[open.start..open.pipe],
                deciders: self.commands_at(&open.deciders),
                readers: &self.tokens[open.pipe..self.at],
                start: self.tokens[open.start].from_end,
                end: self.tokens[open.pipe].from_end,
                outlet,
            });
        }
    }

    /// Returns the last command of the substitution that `closing` ends, and the whole list, if that command is a producer.
    fn end_substitution(&mut self, closing: &Token) -> Option<(Producer<'a>, Producer<'a>)> {
        let mut level = self.levels.pop()?;
        let Command::Begun(last) = level.last_command else {
            return None;
        };

        let producer = |start: usize, deciders: Vec<usize>, outlet| Producer {
            tokens: &self.tokens[start..],
            deciders: self.commands_at(&deciders),
            readers: &[],
            start: self.tokens[start].from_end,
            end: closing.from_end,
            outlet,
        };
        Some((
            producer(
                last,
                level.deciders.of_current_command(),
                Outlet::LastOfSubstitution,
            ),
            producer(0, level.deciders.finish(), Outlet::WholeSubstitution),
        ))
    }

    fn commands_at(&self, starts: &[usize]) -> Vec<&'a [Token]> {
        starts.iter().map(|start| &self.tokens[*start..]).collect()
    }
}
