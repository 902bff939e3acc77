//! Says what to write instead of an option that only GNU parallel or a plain worker has.

/// The advice for a user who may have left out `:::`.
pub const WORDS_TIP: &str = "inputs on the command line must follow `:::`";

/// The advice for a command that uses GNU parallel's Perl expressions, `{= =}`.
pub const PERL_TIP: &str = "`{= =}` is not supported; change the input in the shell, as in: \
    worker run 'f={}; cp {} \"${f%.txt}.bak\"' ::: a.txt";

/// Options that `worker run` lacks, and the working alternatives.
const TIPS: [(&str, &str); 12] = [
    (
        "-L -l -m --max-lines",
        "-X gives each command as many inputs as fit, and -n N at most N, as in: worker run -n 100 wc -l < list",
    ),
    (
        "--pipe --spreadstdin --pipepart --pipe-part --block --blocksize --block-size",
        "for data other than text, list the files of `split`; for text, give each command a number of lines on stdin, \
         as in: worker run -n 1000 --stdin --keep-empty wc -l < list",
    ),
    (
        "-N0",
        "to run a command without passing it the input, put the placeholder in a comment, as in: worker run 'date # \
         {}' < list",
    ),
    (
        "--resume-failed --retry-failed",
        "`worker run --resume` also runs the failed inputs again",
    ),
    (
        "--results --result --res",
        "keep the output of each input in a file, as in: worker run --log-dir logs wc -l < list",
    ),
    (
        "--delay",
        "limit the rate of starts, as in: worker run --rate 20/s wc -l < list",
    ),
    (
        "--header",
        "the header of a CSV file names its columns, as in: worker run --csv rows.csv wc -l {file}",
    ),
    (
        "--nice",
        "put nice before the command, as in: worker run nice -n 19 wc -l < list",
    ),
    (
        "--quote",
        "no quoting is needed, because a command that needs no shell gets its arguments as they are",
    ),
    (
        "--exit-when-empty --idle-timeout",
        "a run needs no such option, because it ends when its job is done",
    ),
    (
        "--dead-letter-queue --no-declare --max-priority",
        "a run creates queues of its own; for other queues, use `new_task` and a plain `worker`",
    ),
    (
        "--ack --dot --reply-to",
        "only a plain `worker` has this option",
    ),
];

/// Returns advice on what to write instead of `option`, which includes its leading dashes.
pub fn tip(option: &str) -> Option<&'static str> {
    let mut tips = TIPS.into_iter();
    let (_, tip) = tips.find(|(options, _)| options.split(' ').any(|name| name == option))?;
    Some(tip)
}
