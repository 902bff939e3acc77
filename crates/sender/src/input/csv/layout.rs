//! Detects the separator and the header line from the start of a file. If two interpretations are plausible, detection
//! fails and names the option that chooses between them.

use super::candidate::{Candidate, is_typical, names_values};
use super::named;
use super::options::CsvOptions;
use super::rows::{NO_HEADER_ADVICE, malformed};
use super::sample::{Cell, SAMPLE_LINES, read_lines, sample_rows};
use crate::input::json_advice::pipeline;
use std::cmp::Reverse;
use std::io::{self, Read};

const SEPARATORS: &[u8] = b",;\t";

/// The detected format of a CSV file, and any doubts about it.
pub(super) struct Layout {
    pub separator: u8,
    /// The number of the first line to read. The table starts with the first non-blank row at or after this line.
    pub first_line: u64,
    /// Whether the first row that is sent looks like a header: it has words above a column of numbers or paths.
    pub starts_with_names: bool,
    /// For each column, whether it holds numbers, or empty if unknown. This helps to recognise a row of units.
    pub number_columns: Vec<bool>,
    pub warnings: Vec<String>,
}

impl Layout {
    /// Handles input that starts like JSON: fails, or only warns if the user has named line 1 as the header.
    fn check_for_json(&mut self, sample: &[u8], options: &CsvOptions) -> io::Result<()> {
        let Some(advice) = json_advice(sample) else {
            return Ok(());
        };

        let cause = format!("this looks like JSON; {advice}");
        if options.seeks_header() {
            let cause = format!("{cause}, or give --csv-header LINE if it is CSV");
            return Err(malformed(1, cause));
        }
        if self.first_line == 1 && options.columns.is_none() {
            self.warnings.push(cause);
        }
        Ok(())
    }

    /// Takes the separator and the header from `candidate`, the chosen reading of the sample.
    fn adopt(&mut self, candidate: &Candidate, options: &CsvOptions) {
        self.separator = candidate.separator;
        if options.seeks_header() {
            self.first_line = candidate.header_line().unwrap_or(self.first_line);
        }

        if let Some(title) = candidate.title.first() {
            let line = self.first_line;
            self.warnings.push(format!(
                "using line {line} as the header, and skipping the title above it; if line {0} is \
                 the header, use --csv-header {0}, or else confirm with --csv-header {line}; \
                 {NO_HEADER_ADVICE}",
                title.line
            ));
        }

        let has_header = options.columns.is_none() || options.header_line.is_some();
        if let Some([first, rest @ ..]) = candidate.table.get(usize::from(has_header)..) {
            let is_full = first.value_count() >= candidate.table[0].value_count();
            self.starts_with_names =
                options.header_line.is_none() && is_full && names_values(first, rest);

            let is_number = |value: &str| Cell::of(value) == Cell::Number;
            let columns = 0..first.fields.len();
            self.number_columns = columns
                .map(|column| is_typical(rest, column, is_number))
                .collect();
        }
    }
}

/// Detects the separator and header line of a CSV file. The bytes read from `input` are appended to
/// `consumed`, so that the caller can parse them again.
pub(super) fn detect(
    input: &mut impl Read,
    options: &CsvOptions,
    consumed: &mut Vec<u8>,
) -> io::Result<Layout> {
    let mut layout = Layout {
        separator: options.separator.unwrap_or(SEPARATORS[0]),
        first_line: options.header_line.unwrap_or(1),
        starts_with_names: false,
        number_columns: Vec::new(),
        warnings: Vec::new(),
    };
    let is_all_specified = options.separator.is_some() && !options.seeks_header();
    if is_all_specified {
        return Ok(layout);
    }

    let lines = SAMPLE_LINES.saturating_add(options.header_line.unwrap_or(0));
    let sample = read_lines(input, lines, consumed)?;

    // The first line may declare the separator, in which case the table starts below it.
    let declared_in_file = declared_separator(sample);
    if declared_in_file.is_some() && options.header_line.is_none() {
        layout.first_line = 2;
    }
    let known_separator = options.separator.or(declared_in_file);

    // A line with all columns of the command leaves nothing to guess. Without such a line, each input will fail, with an
    // error that lists the columns of the likeliest header.
    if let Some(candidate) = named::find_table(input, consumed, known_separator, options)? {
        layout.adopt(&candidate, options);
        // The header is certain, so the row below it cannot be the header.
        layout.starts_with_names = false;
        return Ok(layout);
    }

    let sample = read_lines(input, lines, consumed)?;
    layout.check_for_json(sample, options)?;

    // Parse the sample with the known separator, or else with each possible separator to find the best.
    let first_line = layout.first_line;
    let parse = |separator| {
        let rows = sample_rows(sample, separator, options.quotes, first_line).collect();
        if options.seeks_header() {
            Candidate::with_likeliest_header(separator, rows)
        } else {
            Candidate::new(separator, rows)
        }
    };
    let candidate = match known_separator {
        Some(separator) => parse(separator),
        None => best_candidate(parse, &mut layout.warnings)?,
    };

    if options.seeks_header() {
        candidate.check_header()?;
    }
    layout.adopt(&candidate, options);
    Ok(layout)
}

/// Returns advice on how to send the input without `--csv`, if `sample` starts like JSON.
fn json_advice(sample: &[u8]) -> Option<String> {
    let mut tokens = sample.iter().filter(|byte| !byte.is_ascii_whitespace());
    match (tokens.next()?, tokens.next()?) {
        (b'{', b'"') if sample.starts_with(b"{\"") => Some("send it with --file".to_owned()),
        (b'{', b'"') => Some(format!("send it with {}", pipeline("."))),
        (b'[', b'{' | b'[' | b'"') => Some(format!("send its elements with {}", pipeline("'.[]'"))),
        _ => None,
    }
}

/// Returns the separator in Excel's optional first line, such as `sep=;`.
fn declared_separator(sample: &[u8]) -> Option<u8> {
    let line = sample.split(|byte| b"\r\n".contains(byte)).next()?;
    let unquoted = line
        .strip_prefix(b"\"")
        .and_then(|rest| rest.strip_suffix(b"\""));

    let (prefix, rest) = unquoted.unwrap_or(line).split_at_checked(4)?;
    let separator = *rest.first()?;

    let is_valid = separator == b'\t' || separator.is_ascii_punctuation() && separator != b'"';
    let is_alone = rest.iter().all(|byte| *byte == separator);
    (prefix.eq_ignore_ascii_case(b"sep=") && is_valid && is_alone).then_some(separator)
}

/// Chooses the separator that yields the most consistent table. A table with a single column gets the comma. Fails or
/// warns if another separator is plausible too.
fn best_candidate(
    parse: impl Fn(u8) -> Candidate,
    warnings: &mut Vec<String>,
) -> io::Result<Candidate> {
    // A candidate's score is its number of rows that are as wide as its header, or 0 if the header is not split.
    let mut ranking: Vec<Candidate> = SEPARATORS.iter().copied().map(&parse).collect();
    ranking.sort_by_key(|candidate| Reverse(candidate.score()));
    let best = ranking.remove(0);
    let Some(header_line) = best.header_line() else {
        // Without any row, there is nothing to be ambiguous about.
        return Ok(best);
    };

    if let Some(rival) = ranking.iter().find(|other| is_rival(other, &best)) {
        return Err(ambiguous_separator(&best, rival, header_line));
    }

    check_pipe_separator(&best, &parse(b'|'), header_line, warnings)?;
    Ok(best)
}

/// Warns if `pipe`, the table split at `|`, fits as well as `best`, and fails if `best` is then likely to be wrong. The
/// separator `|` is never chosen automatically, because it is common within values.
fn check_pipe_separator(
    best: &Candidate,
    pipe: &Candidate,
    header_line: u64,
    warnings: &mut Vec<String>,
) -> io::Result<()> {
    let pipe_fits = splits_header_or_above(pipe, best) && pipe.score() >= best.score();
    if !pipe_fits {
        return Ok(());
    }

    let ambiguity = ambiguous_separator(best, pipe, header_line);
    let is_best_likely_wrong = is_clearly_better(pipe, best) || best.splits_parentheses();
    if is_best_likely_wrong {
        return Err(ambiguity);
    }
    warnings.push(ambiguity.to_string());
    Ok(())
}

/// Whether the separator of `other` is as plausible as that of `best`.
fn is_rival(other: &Candidate, best: &Candidate) -> bool {
    if !splits_header(best) {
        return false;
    }
    // The comma also occurs in text and numbers, so less evidence is needed against it.
    let rivals_comma = best.separator == b',' && splits_header_or_above(other, best);
    rivals_comma || other.score() == best.score()
}

/// Whether `other` has a higher score than `best`, and splits a header that `best` leaves whole or skips.
fn is_clearly_better(other: &Candidate, best: &Candidate) -> bool {
    let best_misses_header = !splits_header(best) || other.header_line() < best.header_line();
    best_misses_header && other.score() > best.score()
}

/// Whether the separator of `candidate` splits its header into several columns.
fn splits_header(candidate: &Candidate) -> bool {
    candidate.score() > 0
}

/// Whether the separator of `other` splits the header of `best`, or a row above it.
fn splits_header_or_above(other: &Candidate, best: &Candidate) -> bool {
    splits_header(other) && other.header_line() <= best.header_line()
}

fn ambiguous_separator(best: &Candidate, rival: &Candidate, header_line: u64) -> io::Error {
    let cause = format!(
        "the separator could be `{}` or `{}`; choose with --csv-separator",
        best.separator.escape_ascii(),
        rival.separator.escape_ascii()
    );
    malformed(header_line, cause)
}
