mod misreading;
mod named;

use super::*;
use proptest::collection::vec;
use proptest::prelude::*;
use serde_json::json;

/// Yields one byte per read, like the slowest possible pipe.
struct Trickle(Cursor<Vec<u8>>);

impl Read for Trickle {
    fn read(&mut self, output: &mut [u8]) -> io::Result<usize> {
        self.0.by_ref().take(1).read(output)
    }
}

#[derive(Debug, Default, PartialEq)]
struct Parsed {
    bodies: Vec<String>,
    warnings: String,
}

fn parse_from(input: impl Read + Send + 'static, options: &CsvOptions) -> Result<Parsed, String> {
    let mut parsed = Parsed::default();
    for chunk in CsvReader::open(input, options).map_err(|error| error.to_string())? {
        let chunk = chunk.map_err(|error| error.to_string())?;
        parsed.warnings.extend(chunk.warnings);
        for record in chunk.records {
            parsed.bodies.push(String::from_utf8(record.body).unwrap());
        }
    }
    Ok(parsed)
}

/// Parses `input`, and checks that the size of the reads makes no difference.
fn parse(input: impl AsRef<[u8]>) -> Result<Parsed, String> {
    let input = Cursor::new(input.as_ref().to_vec());
    let parsed = parse_from(input.clone(), &CsvOptions::default());
    assert_eq!(parsed, parse_from(Trickle(input), &CsvOptions::default()));
    parsed
}

#[test]
fn every_combination_of_saved_forms_gives_the_same_tasks() {
    let table = "file|by|width\na.jpg|\"Smith, J; \"\"Jr\"\"\"|007\n||\n\nü😀|\" two\nlines\"|\n";
    let expected = [
        r#"{"file":"a.jpg","by":"Smith, J; \"Jr\"","width":"007"}"#,
        r#"{"file":"ü😀","by":" two\nlines","width":""}"#,
    ];
    let titles = [
        "",
        "\n",
        "Photos\n\n",
        "Photos||\n",
        "Photos, May\n\n",
        "By|me|\nOn|2024|\n||\n",
    ];
    for title in titles {
        for separator in [",", ";", "\t", ", ", " ; "] {
            for newline in ["\n", "\r\n", "\r"] {
                let text = format!("{title}{table}")
                    .replace('|', separator)
                    .replace('\n', newline);
                let marked = format!("\u{feff}{text}");
                for bytes in [
                    text.clone().into_bytes(),
                    format!("sep={}{newline}{text}", separator.trim_matches(' ')).into_bytes(),
                    marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                    marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
                    marked.clone().into_bytes(),
                ] {
                    let parsed = parse(bytes).unwrap_or_else(|error| panic!("{text:?}: {error}"));
                    assert_eq!(parsed.bodies, expected, "{text:?}");
                    assert_eq!(
                        parsed.warnings.is_empty(),
                        title.trim().is_empty(),
                        "{text:?}"
                    );
                }
            }
        }
    }
}

#[test]
fn narrow_and_irregular_tables_are_read() {
    for (text, body, warning) in [
        ("file\nA b", r#"{"file":"A b"}"#, ""),
        (
            "In,,Out\na,b,c\n1,2,3\n",
            r#"{"a":"1","b":"2","c":"3"}"#,
            "using line 2",
        ),
        ("Photos\na,b\n1,2\n", r#"{"a":"1","b":"2"}"#, "using line 2"),
        ("by\n\"Smith, J\"\n", r#"{"by":"Smith, J"}"#, ""),
        ("a;b\n1,5;2,5\n", r#"{"a":"1,5","b":"2,5"}"#, ""),
        (",a,b,\n,5\" disk,2,\n", r#"{"a":"5\" disk","b":"2"}"#, ""),
        ("a,b\r\r\n1,2\r\r\n", r#"{"a":"1","b":"2"}"#, ""),
        (
            "My photos\na,b\n1,2\n",
            r#"{"a":"1","b":"2"}"#,
            "using line 2",
        ),
        (
            "My photos,\nMay 2024,\na,b\nx,y\n",
            r#"{"a":"x","b":"y"}"#,
            "using line 3",
        ),
        ("a,b\n1\n", r#"{"a":"1","b":""}"#, "line 2 has fewer fields"),
        ("a,b\nTotal,2\n", r#"{"a":"Total","b":"2"}"#, "totals"),
        ("a,b\n,(kg)\n", r#"{"a":"","b":"(kg)"}"#, "units"),
    ] {
        let parsed = parse(text).unwrap();
        assert_eq!(parsed.bodies, [body]);
        assert!(parsed.warnings.contains(warning), "{parsed:?}");
        assert_eq!(parsed.warnings.is_empty(), warning.is_empty(), "{parsed:?}");
    }
}

#[test]
fn malformed_and_ambiguous_files_name_the_line_and_the_cause() {
    for (bytes, message) in [
        (
            &b"a,b,a\n1,2,3\n"[..],
            "line 1: the header has two columns named `a`",
        ),
        (b"a,b\r\n\"x\r\ny\",1\r\n\r\n1,2,3\r\n", "line 5: 3 fields"),
        (b"a,b\n1,\"x\n2,y\n", "line 2: a quote is never closed"),
        (
            b"a,b\n1,\"x\n2,\"y\"\n",
            "line 2: text follows a closing quote",
        ),
        (b"a,b\n1,M\xfcller\n", "line 2: unknown encoding"),
        (b"a\0,\0b\0", "line 1: a NUL byte"),
        (
            b"a,,c\n1,2,3\n",
            "line 2: column 2 has a value, but no name",
        ),
        (b"a,b\n1,2\na,b\n", "line 3: the header is repeated"),
        (
            b"a;b,c\n1;2,5\n",
            "line 1: the separator could be `,` or `;`",
        ),
        (b"a|b\n1|2\n", "line 1: the separator could be `,` or `|`"),
        (
            b"Full name\nSmith, J\nDoe, K\n",
            "line 2: the header could be",
        ),
        (b"Photos, May\n\nfile,width\na,1\n", "this line or line 3"),
        (b"My photos\n\nfile\na\n", "this line or line 3"),
        (b"Photos\n\nfile\na\n", "this line or line 3"),
        (b"a,b\n1,2\n\xef\xbb\xbfa,b\n", "line 3: a byte order mark"),
        (
            b"a,b\n1,2\n\xef\xbb\xbf\nc,d\n",
            "line 3: a byte order mark",
        ),
        (b"a;b, cm\nx;1,5\ny;2,5;z\n", "could be `,` or `;`"),
        (
            b"my file\ttags\tnote\na\tx,y\nb\tz,w\n",
            "could be `,` or `\\t`",
        ),
        (b"Mail to\na\nb;c\nd;e\n", "line 3: the header could be"),
        (
            b"1,2\n3,4\n",
            "line 1: this line could be the header or data",
        ),
        (b"{\"a\":\"1\"}\n", "send it with --file"),
        (b"[{\"a\":1},{\"a\":2}]\n", "jq -c '.[]'"),
        (b"[\n  \"a\",\n  \"b\"\n]\n", "jq -c '.[]'"),
        (b"{\n  \"a\": 1\n}\n", "jq -c . "),
        (b"id|at (x,y)|by\n1|2,3|me\n", "could be `,` or `|`"),
        (b"id|by\n1|Doe, J\n2|Roe, K\n", "could be `,` or `|`"),
        (
            b"Clip,,\na.mov,,\nb.mov,too,dark\nc.mov,,\n",
            "line 3: the header could be this line or line 1",
        ),
        (
            b"Clip,,\na.mov,,\nb.mov,too,dark\n",
            "line 3: the header could be this line or line 1",
        ),
        (
            b"My clips,,\na.mov,too,dark\nb.mov,,\n",
            "this line or line 1",
        ),
        (b"", "line 1: the input ends before its header"),
    ] {
        let error = parse(bytes).unwrap_err();
        assert!(error.contains(message), "{message}: {error}");
    }
}

#[test]
fn options_settle_an_ambiguous_file() {
    let options = CsvOptions {
        separator: Some(b';'),
        header_line: Some(2),
        ..CsvOptions::default()
    };
    let parsed = parse_from(&b"\"odd title\na;b,c\n1;2,5\n"[..], &options).unwrap();
    assert_eq!(parsed.bodies, [r#"{"a":"1","b,c":"2,5"}"#]);
    let error = parse_from(b"\n".chain(io::repeat(b' ')), &options).unwrap_err();
    assert!(
        error.starts_with("line 2: the row exceeds 16 MiB"),
        "{error}"
    );
}

#[test]
fn fuzz_csv_values_survive_quoting() {
    let value = "[a1 ,;\t\n\"\\\\ü]{1,6}";
    let separator = proptest::sample::select(&b",;\t"[..]);
    wq_fuzz::check(
        &(vec([value, value], 0..6), separator),
        |(rows, separator)| {
            let mut writer = csv::WriterBuilder::new()
                .delimiter(separator)
                .quote_style(csv::QuoteStyle::Always)
                .from_writer(Vec::new());
            writer.write_record(["x", "y"]).unwrap();
            let mut expected = Vec::new();
            for [x, y] in &rows {
                writer.write_record([x, y]).unwrap();
                expected.push(json!({ "x": x, "y": y }).to_string());
            }

            let options = CsvOptions {
                quotes: Quotes::Enclose,
                ..CsvOptions::default()
            };
            let table = Cursor::new(writer.into_inner().unwrap());
            prop_assert_eq!(parse_from(table, &options).unwrap().bodies, expected);
            Ok(())
        },
    );
}

#[test]
fn fuzz_csv_gives_objects_or_names_a_line() {
    let byte = proptest::sample::select(&b"aab1 ,,;\t\n\n\r\"\xff\xfe"[..]);
    wq_fuzz::check(&vec(byte, 0..40), |bytes| {
        match parse(bytes) {
            Ok(parsed) => {
                for body in parsed.bodies {
                    prop_assert!(
                        serde_json::from_str::<serde_json::Value>(&body)
                            .unwrap()
                            .is_object()
                    );
                }
            }
            Err(error) => prop_assert!(error.starts_with("line "), "{}", error),
        }
        Ok(())
    });
}
