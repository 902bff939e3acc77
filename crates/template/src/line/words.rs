//! Scans the quotes, backslashes and substitutions within one word of a shell command line.

use super::MARK;
use super::findings::{Exposure, Word, is_name};
use super::hole::{Hole, Place, Quoting};
use super::scanner::{End, Scan, Scanner};
use super::token::{Kind, Token};

const AFTER_BACKSLASH: &str =
    "a placeholder follows a backslash; remove the backslash, or write two backslashes";
const AFTER_DOLLAR: &str =
    "a placeholder follows `$`, as if it named a variable; for a dollar sign, write `\\$`";
const AS_PARAMETER: &str = "a placeholder is not a shell variable; to edit the input, put it in a variable, as in: \
    f={}; echo \"${f%.txt}\"";
const IN_RANGE: &str =
    "the shell expands a range such as {1..9} before it has the input; write $(seq 1 {})";
const UNCLOSED_BRACE: &str = "a `${` is not closed";

impl<'a> Scanner<'a> {
    /// Scans one shell word, which ends at the next unquoted blank or operator.
    pub(super) fn word(&mut self) -> Scan<Word> {
        let mut word = Word::default();
        let mut is_in_braces = false;

        loop {
            match self.rest {
                [b'<' | b'>', b'(', ..] => {
                    self.nested(Self::process_substitution)?;
                    word.text.push(b'$');
                }
                [byte, ..] if b" \t\n;&|<>()".contains(byte) => return Ok(word),
                [] => return Ok(word),
                [b'.', b'.', MARK, b'}' | b'.', ..] | [MARK, b'.', b'.', ..] if is_in_braces => {
                    return Err(IN_RANGE);
                }
                [byte, ..] => {
                    is_in_braces = *byte == b'{' || is_in_braces && !b",}".contains(byte);
                    self.unquoted_part(&mut word, Quoting::None)?;
                }
            }
        }
    }

    /// Scans `<(…)` or `>(…)`.
    fn process_substitution(&mut self) -> Scan {
        let start = self.rest.len();
        let direction = self.next().unwrap_or_default();
        self.next();
        self.commands(End::Parenthesis)?;

        let operator = |symbol, from_end| Token {
            kind: Kind::Operator(symbol),
            from_end,
        };
        if let Some(list) = self.found.lists.last_mut() {
            list.insert(0, operator(direction, start));
            list.push(operator(b')', self.rest.len() + 1));
        }
        Ok(())
    }

    /// Scans the next byte into `word`. If the byte opens a quoted string or a substitution, scans all of that. Use
    /// this where quote characters start a quoted string, and `part` where they are plain text.
    fn unquoted_part(&mut self, word: &mut Word, quoting: Quoting) -> Scan {
        if self.eat("'") {
            self.single_quoted(word, Quoting::Single)
        } else if self.eat("$'") {
            self.single_quoted(word, Quoting::AnsiC)
        } else if self.eat("\"") || self.eat("$\"") {
            self.expanded_text(word, Quoting::Double)
        } else {
            self.part(word, quoting)
        }
    }

    /// Scans the next byte into `word`, or the whole substitution or escape if the byte opens one. Quote characters are
    /// treated as plain text.
    fn part(&mut self, word: &mut Word, quoting: Quoting) -> Scan {
        match self.next() {
            Some(MARK) => self.placeholder(word, quoting),
            Some(b'\\') => self.escaped(word)?,
            Some(b'$') => self.nested(|inner| inner.dollar(word, quoting))?,
            Some(b'`') => self.nested(|inner| inner.backquoted(word, quoting))?,
            byte => word.text.extend(byte),
        }
        Ok(())
    }

    pub(super) fn placeholder(&mut self, word: &mut Word, quoting: Quoting) {
        let index = self.found.holes.len();
        self.found.holes.push(Hole {
            quoting,
            backquotes: self.found.backquotes,
            place: Place::Other,
            number: None,
            reader: None,
        });

        if word.text.is_empty() {
            word.leading = Some(index);
        }

        if self.found.are_inputs.get(index) == Some(&true) {
            word.holes.push(index);
            word.has_placeholder = true;
            self.add_input(word);
        } else {
            word.text.push(b'$');
        }
    }

    fn add_input(&mut self, word: &mut Word) {
        word.text.push(MARK);
        self.found.uses += 1;
    }

    /// Scans the byte after a backslash.
    fn escaped(&mut self, word: &mut Word) -> Scan {
        match self.next() {
            Some(MARK) => return Err(AFTER_BACKSLASH),
            Some(b'\n') => {}
            byte => word.text.extend(byte),
        }
        Ok(())
    }

    fn single_quoted(&mut self, word: &mut Word, quoting: Quoting) -> Scan {
        loop {
            match self.next().ok_or("a `'` is not closed")? {
                b'\'' => return Ok(()),
                b'\\' if quoting == Quoting::AnsiC => self.escaped(word)?,
                MARK => self.placeholder(word, quoting),
                byte => word.text.push(byte),
            }
        }
    }

    /// Scans the rest of a double-quoted string, or with [`Quoting::Text`] a whole here-document.
    pub(super) fn expanded_text(&mut self, word: &mut Word, quoting: Quoting) -> Scan {
        let is_string = quoting == Quoting::Double;
        while !self.rest.is_empty() {
            if is_string && self.eat("\"") {
                return Ok(());
            }
            self.part(word, quoting)?;
        }

        if is_string {
            return Err("a `\"` is not closed");
        }
        Ok(())
    }

    /// Scans the variable, command substitution or arithmetic that follows a `$`.
    fn dollar(&mut self, word: &mut Word, quoting: Quoting) -> Scan {
        // Arithmetic yields a number, which cannot hold the task's input.
        if self.eat("((") {
            word.text.push(b'$');
            return self.double_parentheses();
        }
        if self.eat("[") {
            word.text.push(b'$');
            return self.arithmetic(b']');
        }

        self.substitution(word, quoting)
    }

    /// Scans the variable or command substitution that follows a `$`.
    fn substitution(&mut self, word: &mut Word, quoting: Quoting) -> Scan {
        if self.rest.first() == Some(&MARK) {
            return Err(AFTER_DOLLAR);
        }

        let uses_before = self.found.uses;
        if self.eat("(") {
            self.commands(End::Parenthesis)?;
        } else if self.eat("{") {
            self.parameter(word, quoting)?;
        } else if self.eat("$") {
            // `$$` is the process ID, which holds no input.
        } else {
            // This is a plain `$name`.
            let name = self.name();
            // Treat `$SHELL` as the name of a shell, so that `$SHELL -c …` is checked like `sh -c …`.
            if name == b"SHELL" {
                word.text.extend(b"sh");
                return Ok(());
            }
            self.variable(word, name);
        }

        self.end_substitution(word, uses_before);
        Ok(())
    }

    /// Appends one byte to `word` in place of the shell substitution that was just scanned: `MARK` if its result may
    /// contain the task's input, and otherwise `$`. `uses` is the number of uses of the input that were seen before the
    /// substitution, so a higher count means that the substitution has used the input.
    fn end_substitution(&mut self, word: &mut Word, uses: usize) {
        if self.found.uses > uses {
            self.add_input(word);
        } else {
            word.text.push(b'$');
        }
    }

    /// Scans the name of a shell variable or parameter. `*` is returned as `@`.
    fn name(&mut self) -> &'a [u8] {
        if self.eat("@") || self.eat("*") {
            return b"@";
        }
        self.take_while(is_name)
    }

    fn variable(&mut self, word: &mut Word, name: &[u8]) {
        if let Some(value) = self.found.variables.get(name) {
            word.add_holes(&value.holes);
            self.found.uses += usize::from(value.has_input());
        }
    }

    /// Scans the rest of a shell parameter expansion, after its `${`.
    fn parameter(&mut self, word: &mut Word, quoting: Quoting) -> Scan {
        let is_length = self.eat("#");
        self.eat("!");
        let name = self.name();
        if self.rest.first() == Some(&MARK) {
            return Err(AS_PARAMETER);
        }

        if self.eat("[") {
            let subscript = self.expression(b']')?;
            if !self.found.maps.contains(name) {
                subscript.require_numbers(self.found);
            }
        }

        if !self.eat("}") {
            return self.parameter_operation(word, name, quoting);
        }

        if is_length {
            // The value is used, but does not become a part of `word`.
            self.variable(&mut Word::default(), name);
        } else {
            self.variable(word, name);
        }
        Ok(())
    }

    /// Scans the operator and operand that follow the `name` in a parameter expansion, as in `${name:-default}`.
    fn parameter_operation(&mut self, word: &mut Word, name: &[u8], quoting: Quoting) -> Scan {
        // `word.holes` lists only the placeholders whose values reach the word unchanged. An operator can change the
        // variable's value, as in `${name%.txt}`, so the variable's placeholders go into a temporary word. The call
        // still counts the variable as a use of the task's input, if the variable contains that input.
        let mut discarded = Word::default();
        self.variable(&mut discarded, name);

        match self.rest {
            // The text after `:-` and its relatives may become the result unchanged.
            [b':', b'-' | b'=' | b'+' | b'?', ..] => self.operand(word, quoting),
            // `${name:offset:length}` takes numbers.
            [b':', ..] => self.arithmetic(b'}'),
            // The other forms, such as `${name%pattern}`.
            _ => self.operand(&mut discarded, quoting),
        }
    }

    /// Scans the default, pattern or replacement of a `${…}`, up to the closing brace. `outer` is the quoting around
    /// the whole expansion.
    fn operand(&mut self, word: &mut Word, outer: Quoting) -> Scan {
        while !self.eat("}") {
            let start = self.rest;
            let first = start.first().ok_or(UNCLOSED_BRACE)?;
            self.unquoted_part(word, Quoting::Operand)?;

            // Within `"${…}"`, whether single quotes act as quotes depends on the operator and on the shell. Refuse
            // them where that would make a difference.
            let typed = &start[..start.len() - self.rest.len()];
            let is_doubtful = typed.iter().any(|byte| [MARK, b'}', b'"'].contains(byte));
            if *first == b'\'' && outer != Quoting::None && is_doubtful {
                return Err(
                    "shells disagree about single quotes within \"${…}\"; use double quotes",
                );
            }
        }
        Ok(())
    }

    /// Scans a shell arithmetic expression after its `((`, up to and including `))`.
    pub(super) fn double_parentheses(&mut self) -> Scan {
        self.arithmetic(b')')?;
        if !self.eat(")") {
            return Err("`((` does not end with `))`; for a subshell, write `( (`");
        }
        Ok(())
    }

    /// Scans a shell arithmetic expression up to and including the byte `end`, and records that its placeholders must
    /// be numbers.
    fn arithmetic(&mut self, end: u8) -> Scan {
        self.expression(end)?.require_numbers(self.found);
        Ok(())
    }

    /// Scans an arithmetic expression or array subscript up to and including the byte `end`, and returns it. The keys
    /// of associative arrays are left out, because they need not be numbers.
    fn expression(&mut self, end: u8) -> Scan<Word> {
        let mut expression = Word::default();
        let mut depth = 0_usize;

        loop {
            let Some(&next) = self.rest.first() else {
                return Err("an arithmetic expression is not closed");
            };
            if next == end && depth == 0 {
                self.next();
                return Ok(expression);
            }

            let starts_map_key = next == b'[' && self.found.maps.contains(expression.last_name());
            if starts_map_key {
                self.map_key()?;
                continue;
            }

            match next {
                b'(' | b'[' => depth += 1,
                b')' | b']' => depth = depth.saturating_sub(1),
                _ => {}
            }
            self.unquoted_part(&mut expression, Quoting::Text)?;
        }
    }

    /// Scans the `[key]` of an associative array within an arithmetic expression.
    fn map_key(&mut self) -> Scan {
        self.next();
        let key = self.nested(|inner| inner.expression(b']'))?;

        // Within arithmetic, bash expands the key a second time, so input in the key could run a command.
        if key.has_input() {
            self.found.raise_exposure(Exposure::Subscript);
        }
        Ok(())
    }

    /// Scans a command substitution after its opening backquote. Like the shell, this removes one level of backslashes
    /// and then reads the rest as commands.
    fn backquoted(&mut self, word: &mut Word, quoting: Quoting) -> Scan {
        let mut text = Vec::new();
        // The position of each byte of `text` in the line, and that of the closing backquote.
        let mut positions = Vec::new();
        loop {
            positions.push(self.rest.len());
            match (self.next().ok_or("a backquote is not closed")?, self.rest) {
                (b'`', _) => break,
                (b'\\', [b'$' | b'`' | b'\\', ..]) => text.extend(self.next()),
                (b'\\', [b'"', ..]) if quoting == Quoting::Double => text.extend(self.next()),
                (b'\\', [b'"', ..]) if quoting != Quoting::None => {
                    return Err("shells disagree about `\\\"` within these backquotes; use $( )");
                }
                (byte, _) => text.push(byte),
            }
        }

        let uses = self.found.uses;
        self.found.backquotes += 1;
        let position = |from_end| positions[text.len() - from_end];
        self.excerpt(&text, position, |inner| inner.commands(End::OfText))?;
        self.found.backquotes -= 1;
        self.end_substitution(word, uses);
        Ok(())
    }
}
