//! Knows the commands whose exit code 1 is an answer, such as "no match" or "the files differ".

use super::programs::{file_name, is_one_of, is_relative, is_search};
use crate::line::scanner::tokenize;
use crate::line::token::Token;

/// A program that runs the program in its arguments, and passes on its exit code.
struct Launcher {
    /// The words that name it. The names in each word are alternatives.
    names: &'static [&'static str],
    /// The options whose value is the next word. With an unknown option of that kind, no program is recognized.
    options_with_value: &'static str,
    /// How many arguments that are no options precede the program.
    operands: usize,
}

const fn launcher(
    names: &'static [&'static str],
    options_with_value: &'static str,
    operands: usize,
) -> Launcher {
    Launcher {
        names,
        options_with_value,
        operands,
    }
}

const CONTAINER_OPTIONS: &str = "-e -m -p -u -v -w --cpus --env --env-file --memory --mount --name --network --platform \
    --user --volume --workdir";

const KUBECTL_OPTIONS: &str = "-c -n --container --context --kubeconfig --namespace";

/// The first entry that matches a command applies.
const LAUNCHERS: [Launcher; 17] = [
    launcher(&["busybox command nohup prlimit setsid"], "", 0),
    launcher(&["env"], "-C -u --chdir --unset", 0),
    launcher(&["nice ionice"], "-c -n --adjustment --class", 0),
    launcher(&["stdbuf"], "-e -i -o", 0),
    launcher(&["time"], "-f -o --format --output", 0),
    launcher(&["timeout gtimeout"], "-k -s --kill-after --signal", 1),
    launcher(&["chroot chrt taskset"], "", 1),
    launcher(&["flock"], "-E -w --timeout --wait", 1),
    launcher(&["sudo doas"], "-D -g -p -u --chdir --group --user", 0),
    launcher(&["sshpass"], "-d -f -p", 0),
    launcher(&["ssh"], "-b -c -E -F -i -J -l -o -p -S", 1),
    launcher(&["git hg"], "-C -c -R --git-dir --work-tree", 0),
    launcher(&["docker podman", "exec run"], CONTAINER_OPTIONS, 1),
    launcher(
        &["docker podman", "compose", "exec run"],
        CONTAINER_OPTIONS,
        1,
    ),
    launcher(&["apptainer singularity", "exec"], "-B --bind --env", 1),
    launcher(&["kubectl", "exec"], KUBECTL_OPTIONS, 1),
    launcher(&["kubectl"], KUBECTL_OPTIONS, 0),
];

/// How many launchers may start each other. This bounds the recursion.
const MAX_LAUNCHERS: usize = 16;

/// Whether exit code 1 of the command `words` is an answer.
pub(super) fn answers_with_1(words: &[&[u8]]) -> bool {
    answers_behind(words, MAX_LAUNCHERS)
}

fn answers_behind(words: &[&[u8]], max_launchers: usize) -> bool {
    let Some(program) = words.first().map(|word| file_name(word)) else {
        return false;
    };
    if is_search(program) || is_comparison(program) {
        return true;
    }

    let Some(max_launchers) = max_launchers.checked_sub(1) else {
        return false;
    };
    let launched = launched_command(words).unwrap_or_default();
    match program {
        b"find" => answers_behind(command_of_find(words), max_launchers),
        b"ssh" => remote_command_answers(launched, max_launchers),
        _ => answers_behind(launched, max_launchers),
    }
}

fn is_comparison(name: &[u8]) -> bool {
    ["diff", "diff3", "cmp"]
        .iter()
        .any(|kind| is_relative(name, kind))
}

/// Returns the command after `-exec`. Only if `+` ends it does `find` pass on its failure.
fn command_of_find<'a, 'b>(words: &'a [&'b [u8]]) -> &'a [&'b [u8]] {
    let mut parts = words.split(|word| is_one_of(word, "-exec -execdir"));
    let command = parts.find(|part| part.contains(&&b"+"[..]));
    command.unwrap_or_default()
}

/// Ssh joins its `words` to a script, which must be a simple command without redirections.
fn remote_command_answers(words: &[&[u8]], max_launchers: usize) -> bool {
    let lists = tokenize(&words.join(&b' ')).unwrap_or_default();
    let tokens = lists.last().into_iter().flatten();
    let words: Option<Vec<_>> = tokens.map(Token::text).collect();
    words.is_some_and(|words| answers_behind(&words, max_launchers))
}

/// Returns the command that `words` launch, or `None` if they begin with no launcher.
fn launched_command<'a, 'b>(words: &'a [&'b [u8]]) -> Option<&'a [&'b [u8]]> {
    LAUNCHERS
        .iter()
        .find_map(|launcher| launcher.command(words))
}

impl Launcher {
    fn command<'a, 'b>(&self, mut words: &'a [&'b [u8]]) -> Option<&'a [&'b [u8]]> {
        for names in self.names {
            let (name, rest) = words.split_first()?;
            if !is_one_of(file_name(name), names) {
                return None;
            }
            words = self.skip_options(rest);
        }

        for _ in 0..self.operands {
            words = self.skip_options(words.get(1..)?);
        }
        Some(words)
    }

    /// Skips options with their values, and assignments such as those of `env`.
    fn skip_options<'a, 'b>(&self, mut words: &'a [&'b [u8]]) -> &'a [&'b [u8]] {
        while let Some(word) = words.first()
            && (word.starts_with(b"-") || word.contains(&b'='))
        {
            let length = 1 + usize::from(is_one_of(word, self.options_with_value));
            words = words.get(length..).unwrap_or_default();
        }
        words
    }
}
