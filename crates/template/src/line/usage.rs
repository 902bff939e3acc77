//! Examines what each command in a shell command line does with the placeholders' values.

use super::MARK;
use super::findings::{Evaluator, Exposure, Findings, Word, is_name};
use super::hole::Place;
use super::readers::mark_readers;
use crate::Syntax;
use crate::shell::{is_shell, runs_task_anywhere};
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;

/// The shell keywords and prefixes that may precede a command's program name.
const KEYWORDS: &str = "! { if then elif else while until do time -p command builtin exec";

/// The shell commands that only prepare or enclose the real work, and so do not count as a command line's main program.
const PREPARATIONS: &str =
    "for select case cd source . set export local declare read mkdir [ [[ test done fi esac }";

/// The commands that cannot take a list of values where they take one value.
const SINGLE_OPERANDS: &str = "[ [[ test case cd";

/// The commands whose arguments may be assignments.
const ASSIGNERS: &str = "declare typeset local readonly export env";

/// The operators of `[[ … ]]` that evaluate their operands as arithmetic.
const COMPARISONS: &str = "-eq -ne -lt -le -gt -ge";

/// Programs for which the name of a shell is only text, as in `grep bash -c FILE`.
const TEXT_PROGRAMS: &str = "echo grep egrep fgrep rg zgrep";

/// The names of the shell's positional parameters (`$1` to `$9`, and `$@`), one byte each. After `set` or `shift`, any
/// of them may hold the task's input.
const POSITIONAL: &[u8] = b"123456789@";

/// Records in `found` what the shell command `words` does with placeholders, such as assigning their values to
/// variables or running them as code.
pub(super) fn examine(words: &[Word], found: &mut Findings) {
    let (prefix, command) = split_prefix(words);
    for word in prefix {
        assign(word, found);
    }
    examine_numeric_comparisons(command, found);
    record_input_arguments(command, found);

    let Some((program, arguments)) = command.split_first() else {
        return;
    };

    consider_as_main_program(program, found);

    // Examine the arguments as this program treats them. `evaluator` is set if it would run a value as code.
    let evaluator = match &program.text[..] {
        b"eval" | b"trap" if arguments.iter().any(Word::has_input) => Some(Evaluator::Eval),
        b"eval" | b"trap" => None,
        b"for" | b"select" => {
            examine_loop(arguments, found);
            None
        }
        b"set" => {
            examine_set(arguments, found);
            None
        }
        b"let" => {
            for word in arguments {
                word.require_numbers(found);
            }
            None
        }
        b"declare" | b"typeset" | b"local" | b"readonly" | b"export" | b"unset" => {
            examine_declaration(arguments, found)
        }
        // The strings list the options that take a value.
        b"read" => examine_read(arguments, "-d -i -n -N -p -t -u", found),
        b"mapfile" | b"readarray" => examine_read(arguments, "-d -n -O -s -u", found),
        // In these commands, `-v` takes the name of a variable.
        b"printf" | b"test" | b"[" | b"[[" => examine_option_v(program, arguments, found),
        _ => examine_program(words, command, found),
    };
    found.evaluator = found.evaluator.or(evaluator);

    track_input_in_positional_parameters(program, arguments, found);
    mark_placeholders_as_program_or_option(program, arguments, found);
}

/// Records the words of `command` that have a placeholder, and may be repeated for each input of a group.
fn record_input_arguments(command: &[Word], found: &mut Findings) {
    let arguments = match command {
        values if found.is_in_array => values,
        [program, ..] if is_one_of(program, SINGLE_OPERANDS) => return,
        [program, arguments @ ..] if is_one_of(program, ASSIGNERS) => {
            let is_setting =
                |word: &&Word| word.text.starts_with(b"-") || assigned_name(word).is_some();
            &arguments[arguments.iter().take_while(is_setting).count()..]
        }
        [_program, arguments @ ..] => arguments,
        [] => return,
    };

    let with_placeholder = arguments.iter().filter(|word| word.has_placeholder);
    found
        .input_arguments
        .extend(with_placeholder.map(|word| word.extent));
}

/// Records `program` as the line's main program, which is the first program at the lowest depth of `$(…)`. Setup
/// commands such as `cd` do not count, nor does a name that depends on the task.
fn consider_as_main_program(program: &Word, found: &mut Findings) {
    let has_placeholder = program.text.contains(&MARK);
    if has_placeholder || found.is_in_array || is_one_of(program, PREPARATIONS) {
        return;
    }

    let is_outermost_so_far = match &found.program {
        Some((main_depth, _name)) => found.depth < *main_depth,
        None => true,
    };
    if is_outermost_so_far {
        found.program = Some((found.depth, program.text.clone()));
    }
}

/// Records that any of the `arguments` of `set` may become any positional parameter.
fn examine_set(arguments: &[Word], found: &mut Findings) {
    for value in arguments {
        for name in POSITIONAL {
            record_variable_value(&[*name], value, found);
        }
    }
}

/// Records what the variable of a `for` or `select` loop may hold.
fn examine_loop(arguments: &[Word], found: &mut Findings) {
    let Some((name, values)) = arguments.split_first() else {
        return;
    };

    // The loop overwrites its variable, so forget the placeholders that it held before.
    let variable = found.variables.entry(name.text.clone()).or_default();
    variable.holes.clear();

    for value in values {
        record_variable_value(&name.text, value, found);
    }
}

/// Examines the `arguments` of `declare`, `export` and the like.
fn examine_declaration(arguments: &[Word], found: &mut Findings) -> Option<Evaluator> {
    let declares_numbers = arguments.iter().any(|word| is_one_of(word, "-i -ri -ir"));
    let declares_maps = arguments
        .iter()
        .any(|word| word.text.starts_with(b"-") && word.text.contains(&b'A'));

    for word in arguments {
        if declares_numbers {
            word.require_numbers(found);
        }
        if declares_maps {
            found.maps.insert(name_part(word).to_vec());
        }
        assign(word, found);
    }

    let names_variable = |word: &Word| name_part(word).contains(&MARK);
    arguments
        .iter()
        .any(names_variable)
        .then_some(Evaluator::Name)
}

/// Examines the variables that `-v` names in a `printf` or a test.
fn examine_option_v(program: &Word, arguments: &[Word], found: &mut Findings) -> Option<Evaluator> {
    let pairs = arguments.windows(2);
    let mut names = pairs
        .filter(|pair| pair[0].text == b"-v")
        .map(|pair| &pair[1]);

    if program.text == b"printf" && arguments.iter().any(Word::has_input) {
        for name in names.clone() {
            found.suspect(&name.text);
        }
    }

    names.any(Word::has_input).then_some(Evaluator::Name)
}

/// Examines whether an ordinary program passes the task's input to another shell. `command` is `words` without the
/// keywords and assignments before the program.
fn examine_program(words: &[Word], command: &[Word], found: &mut Findings) -> Option<Evaluator> {
    let is_piped = found.is_input_piped && (reads_script(words) || builds_script(command));
    let is_handed = hands_input_to_shell(command);
    let is_script = is_handed || has_in_script(command, &[MARK]);
    mark_readers(command, is_script, found);

    if is_handed && command.iter().any(|word| word.text == b"flock") {
        Some(Evaluator::Flock)
    } else if is_piped || is_script {
        Some(Evaluator::Shell)
    } else {
        None
    }
}

/// Records which placeholders begin the program's name, and which begin an argument that it may take for an option.
fn mark_placeholders_as_program_or_option(
    program: &Word,
    arguments: &[Word],
    found: &mut Findings,
) {
    if !is_one_of(program, "for case [ [[") {
        let options = arguments.iter().take_while(|word| word.text != b"--");
        for index in options.filter_map(|word| word.leading) {
            found.holes[index].place = Place::PossibleOption;
        }
    }

    if let Some(index) = program.leading {
        found.holes[index].place = Place::Program;
    }
}

pub(super) fn is_keyword(word: &Word) -> bool {
    is_one_of(word, KEYWORDS)
}

/// Whether the command is a shell that reads its script from stdin.
pub(super) fn reads_script(words: &[Word]) -> bool {
    let is_option = |word: &Word| word.text.starts_with(b"-");
    let command = split_prefix(words).1.split_first();
    command.is_some_and(|(program, rest)| match rest.first() {
        Some(file) if is_one_of(program, "source .") => file.text == b"/dev/stdin",
        _ => is_shell(&program.text) && rest.iter().all(is_option),
    })
}

/// Records which positional parameters may hold the task's input after this command, if it calls a shell function or is
/// `shift`.
fn track_input_in_positional_parameters(program: &Word, arguments: &[Word], found: &mut Findings) {
    if found.functions.contains(&program.text) {
        for (at, _) in arguments
            .iter()
            .enumerate()
            .filter(|(_, word)| word.has_input())
        {
            found.suspect((at + 1).to_string().as_bytes());
            found.suspect(b"@");
        }
    }

    let has_input = found.variables.get(&b"@"[..]).is_some_and(Word::has_input);
    if program.text == b"shift" && has_input {
        for name in POSITIONAL {
            found.suspect(&[*name]);
        }
    }
}

/// Examines the `arguments` of a `read` or `mapfile` command, and records in `found` that its variables may receive the
/// task's input from stdin. `valued` lists the command's options that take a value. Returns `Evaluator::Name` if a
/// placeholder is used as a variable's name, which could run the input as code.
fn examine_read(arguments: &[Word], valued: &str, found: &mut Findings) -> Option<Evaluator> {
    let is_value = |at: usize| at > 0 && is_one_of(&arguments[at - 1], valued);
    let names = arguments
        .iter()
        .enumerate()
        .filter(|(at, _)| !is_value(*at));
    let mut names = names.map(|(_, word)| &word.text[..]);

    if found.has_input_on_stdin {
        let defaults: [&[u8]; 2] = [b"REPLY", b"MAPFILE"];
        for name in names.clone().chain(defaults) {
            found.suspect(name);
        }
    }

    names
        .any(|name| name.contains(&MARK))
        .then_some(Evaluator::Name)
}

/// Returns the name of the function whose definition starts with `words`, if any. `rest` is the text after those
/// words.
pub(super) fn defined_function<'a>(words: &'a [Word], rest: &[u8]) -> Option<&'a [u8]> {
    let name = match words {
        [keyword, name, ..] if keyword.text == b"function" => name,
        [.., name] if rest.starts_with(b"(") => name,
        _ => return None,
    };
    Some(&name.text)
}

/// Whether the command is an `xargs` that makes its stdin a part of a shell's script.
fn builds_script(command: &[Word]) -> bool {
    if command.first().is_none_or(|word| word.text != b"xargs") {
        return false;
    }

    let replaced = command.windows(2).find_map(|pair| match &pair[0].text[..] {
        b"-I" => Some(&pair[1].text[..]),
        option => option.strip_prefix(b"-I"),
    });

    match (replaced, command) {
        (Some(text @ [_, ..]), _) => has_in_script(command, text),
        (_, [.., shell, option]) => is_shell(&shell.text) && option.text == b"-c",
        _ => false,
    }
}

/// Whether the command is an `echo` or `printf` that prints a part of the task's input.
pub(super) fn prints_input(words: &[Word]) -> bool {
    let command = split_prefix(words).1.split_first();
    command.is_some_and(|(program, rest)| {
        is_one_of(program, "echo printf") && rest.iter().any(Word::has_input)
    })
}

/// Splits off the keywords and assignments before the program, and drops a leading `function NAME`.
fn split_prefix(words: &[Word]) -> (&[Word], &[Word]) {
    let words = match words {
        [keyword, _, body @ ..] if keyword.text == b"function" => body,
        _ => words,
    };
    let is_prefix = |word: &&Word| is_keyword(word) || assigned_name(word).is_some();
    words.split_at(words.iter().take_while(is_prefix).count())
}

fn is_one_of(word: &Word, names: &str) -> bool {
    names.split(' ').any(|name| name.as_bytes() == word.text)
}

/// Returns the part of `word` before the first `=`.
fn name_part(word: &Word) -> &[u8] {
    let mut parts = word.text.split(|byte| *byte == b'=');
    parts.next().unwrap_or_default()
}

/// Returns the variable's name if `word` has the form `name=…`, `name+=…` or `name[…]=…`.
fn assigned_name(word: &Word) -> Option<&[u8]> {
    let part = name_part(word);
    let (name, rest) = part.split_at(part.iter().take_while(|byte| is_name(**byte)).count());
    let is_assignment = part.len() < word.text.len() && matches!(rest, [] | [b'+'] | [b'[', ..]);
    if !is_assignment || name.is_empty() {
        return None;
    }
    Some(name)
}

/// If `word` assigns a shell variable, records what the variable may contain, because it may be evaluated later.
fn assign(word: &Word, found: &mut Findings) {
    let Some(name) = assigned_name(word) else {
        return;
    };

    // Handle an assignment such as `a[{}]=…`, whose subscript the shell evaluates as arithmetic unless the array is
    // associative. Split the text at the `=`, because `word.holes` (the word's placeholders) does not say on which side
    // a placeholder is.
    let (target, value) = word.text.split_at(name_part(word).len());
    let has_index = target.contains(&MARK);
    if has_index && found.maps.contains(name) {
        if value.contains(&MARK) {
            found.suspect(name);
        }
        return;
    }

    if has_index && value.contains(&MARK) {
        found.raise_exposure(Exposure::Subscript);
    } else if has_index {
        word.require_numbers(found);
    }

    record_variable_value(name, word, found);
}

/// Records that the variable `name` may hold the value of `word`. An assignment may be conditional, so the variable's
/// earlier values are kept too.
fn record_variable_value(name: &[u8], word: &Word, found: &mut Findings) {
    let value = found.variables.entry(name.to_vec()).or_default();
    value.holes.extend(&word.holes);
    if word.has_input() {
        value.text.push(MARK);
    }
}

/// Records that the operands of `-eq` and the like within `[[ … ]]` must be numbers. `found.is_in_test` remembers an
/// open `[[` between calls, because the scanner splits a test into several commands at `&&`, `||` and parentheses.
fn examine_numeric_comparisons(command: &[Word], found: &mut Findings) {
    found.is_in_test |= command.first().is_some_and(|word| word.text == b"[[");
    for words in command.windows(3) {
        if found.is_in_test && is_one_of(&words[1], COMPARISONS) {
            words[0].require_numbers(found);
            words[2].require_numbers(found);
        }
    }
    found.is_in_test &= !command.iter().any(|word| word.text == b"]]");
}

/// Whether `command` starts another shell, as with `sh -c`, whose script contains `text`.
fn has_in_script(command: &[Word], text: &[u8]) -> bool {
    let words = command
        .iter()
        .map(|word| OsString::from_vec(word.text.clone()));
    let syntax = Syntax::Custom(String::from_utf8_lossy(text).into_owned());
    let takes_text = command
        .first()
        .is_some_and(|program| is_one_of(program, TEXT_PROGRAMS));
    !takes_text && runs_task_anywhere(&words.collect::<Vec<_>>(), &syntax)
}

/// Whether `command` is a program such as `flock` or `su` that passes a script with the task's input to a shell, as in
/// `flock FILE -c 'wc {}'`.
fn hands_input_to_shell(command: &[Word]) -> bool {
    let is_program = |word: &&Word| is_one_of(word, "flock su runuser");
    let mut words = command.iter().skip_while(|word| !is_program(word)).skip(1);
    let before = words
        .by_ref()
        .take_while(|word| !is_one_of(word, "-c --command"));

    let is_operand = |word: &&Word| {
        let is_number = word.text.iter().all(u8::is_ascii_digit);
        !word.text.starts_with(b"-") && !is_number && !is_shell(&word.text)
    };
    // After a second operand, `-c` belongs to another program, as in `flock FILE wc -c {}`.
    before.filter(is_operand).count() < 2 && words.next().is_some_and(Word::has_input)
}
