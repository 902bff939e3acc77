use super::*;
use crate::base::fuzz;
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
        ("file\na b", r#"{"file":"a b"}"#, ""),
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
            "My photos,\nMay 2024,\na,b\nx,\n",
            r#"{"a":"x","b":""}"#,
            "using line 3",
        ),
        ("a,b\n1\n", r#"{"a":"1","b":""}"#, "line 2 has fewer fields"),
        ("a,b\nTotal,2\n", r#"{"a":"Total","b":"2"}"#, "totals"),
        ("a,b\n,(kg)\n", r#"{"a":"","b":"(kg)"}"#, "units"),
        ("x,1\ny,2\n", r#"{"x":"y","1":"2"}"#, "looks like data"),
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
        (b"\xff\xfea\0\n\0\0\xd8x\0", "line 2: unknown encoding"),
        (b"\xff\xfea\0\n\0x", "line 2: unknown encoding"),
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
        (b"a;b, cm\nx;1,5\ny;2,5;z\n", "could be `,` or `;`"),
        (
            b"my file\ttags\tnote\na\tx,y\nb\tz,w\n",
            "could be `,` or `\\t`",
        ),
        (b"Mail to\na\nb;c\nd;e\n", "line 3: the header could be"),
        (b"1,2\n3,4\n", "line 1: expected column names"),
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
    fuzz::check(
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
            prop_assert_eq!(
                parse(writer.into_inner().unwrap()).unwrap().bodies,
                expected
            );
            Ok(())
        },
    );
}

#[test]
fn fuzz_csv_gives_objects_or_names_a_line() {
    let byte = proptest::sample::select(&b"aab1 ,,;\t\n\n\r\"\xff\xfe"[..]);
    fuzz::check(&vec(byte, 0..40), |bytes| {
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

#[test]
fn a_header_among_the_rows_causes_a_warning() {
    for (text, warning) in [
        ("file\na\nfile\nb\n", "line 3 repeats the header"),
        ("By,Anna\nfile,width\na,1\n", "line 2 could be the header"),
        ("file,width\na,\nb,1\n", ""),
    ] {
        let parsed = parse(text).unwrap();
        assert!(parsed.warnings.contains(warning), "{parsed:?}");
        assert_eq!(parsed.warnings.is_empty(), warning.is_empty(), "{parsed:?}");
    }
}

#[test]
fn default_exports_are_read_without_a_warning() {
    for (text, first) in [
        (
            ",clip,fps\n0,a,25\n1,b,30\n",
            r#"{"column1":"0","clip":"a","fps":"25"}"#,
        ),
        (
            "\"\",\"mpg\",\"cyl\"\n\"1\",32,4\n\"2\",15,8\n",
            r#"{"column1":"1","mpg":"32","cyl":"4"}"#,
        ),
        (",clip\n0,a\n1,b\n", r#"{"column1":"0","clip":"a"}"#),
        (",column1\n0,a\n1,b\n", r#"{"column1_":"0","column1":"a"}"#),
        ("clip;fps;\na;25;\nb;30;\n", r#"{"clip":"a","fps":"25"}"#),
        ("clip,fps\na,NA\nb,30\n", r#"{"clip":"a","fps":"NA"}"#),
        (
            "town,1990,2000\nUlm,5,6\nGap,7,8\n",
            r#"{"town":"Ulm","1990":"5","2000":"6"}"#,
        ),
        (
            "#,km/h,car.id\n1,50,x\n2,60,y\n",
            r##"{"#":"1","km/h":"50","car.id":"x"}"##,
        ),
        ("[id],[by]\n1,a|b\n2,c|d\n", r#"{"[id]":"1","[by]":"a|b"}"#),
        ("script\nls | wc\nid | wc\n", r#"{"script":"ls | wc"}"#),
    ] {
        let parsed = parse(text).unwrap();
        assert_eq!((parsed.bodies.len(), &*parsed.bodies[0]), (2, first));
        assert_eq!(parsed.warnings, "", "{text:?}");
    }
}

#[test]
fn a_row_that_may_be_lost_or_merged_causes_a_warning() {
    for (text, warning) in [
        ("clips/a\nclips/b\n", "looks like data"),
        ("a.mov,me\nb.mp4,you\n", "looks like data"),
        ("https://a.example/\nhttps://b.example/\n", "--csv-columns"),
        ("Doe,1984,2020\nRoe,1990,2021\n", "looks like data"),
        ("Doe,2000\nRoe,350\n", "looks like data"),
        ("only\n", "no row follows"),
        ("# made today\n# by me\nclip\na\n", "use --csv-header 3"),
        ("# made today, by me\nclip,by\na,me\n", "use --csv-header 2"),
        (
            "n\tsize\n1\t\"tall\n2\t5\"\n",
            "line 2 starts a quoted value",
        ),
        (
            "by,note\nDoe,x\nRoe, K,\n",
            "line 3 and the first row differ",
        ),
        (",ann,admin\nx,bob,user\n", "first column has no name"),
        ("by,city\nDoe, J,\nRoe, K,\n", "line 2 has more fields"),
        ("Full name,\nAl Ash,call back\nBo Birch,\n", "NOT SENDING"),
        (
            "Full name,\nAl Ash,\nBo Birch,call back\nCy Cole,\nDi Dunn,\n",
            "NOT SENDING the rows above it; if line 1 is the header, use --csv-header 1",
        ),
    ] {
        let parsed = parse(text).unwrap();
        assert!(parsed.warnings.contains(warning), "{text:?}: {parsed:?}");
    }
}

#[test]
fn the_advice_in_a_refusal_sends_every_row() {
    let options = |header_line, columns: Option<&str>, quotes| CsvOptions {
        separator: None,
        header_line,
        columns: columns.map(|names| names.split(',').map(str::to_owned).collect()),
        quotes,
    };
    let named = options(None, Some("x,y"), Quotes::Enclose);
    let renamed = options(Some(1), Some("x,y"), Quotes::Enclose);
    let confirmed = options(Some(1), None, Quotes::Enclose);
    let unquoted = options(None, None, Quotes::Literal);
    for (text, advice, options, bodies) in [
        (
            "1;2\n3;4\n",
            "--csv-columns",
            &named,
            r#"{"x":"1","y":"2"}{"x":"3","y":"4"}"#,
        ),
        (
            "a,a\nb,c\n",
            "--csv-columns",
            &named,
            r#"{"x":"a","y":"a"}{"x":"b","y":"c"}"#,
        ),
        (
            "a,a\nb,c\n",
            "add --csv-header 1",
            &renamed,
            r#"{"x":"b","y":"c"}"#,
        ),
        (
            "x,\na,\nb,redo\n",
            "--csv-header N",
            &confirmed,
            r#"{"x":"a"}{"x":"b","column2":"redo"}"#,
        ),
        (
            "x,,y\n1,2,3\n",
            "--csv-header 1",
            &confirmed,
            r#"{"x":"1","column2":"2","y":"3"}"#,
        ),
        (
            "x\ty\n\n\t\"a\" b\n",
            "--csv-no-quotes",
            &unquoted,
            r#"{"x":"","y":"\"a\" b"}"#,
        ),
        (
            "x\ty\n1\t\"a\n",
            "--csv-no-quotes",
            &unquoted,
            r#"{"x":"1","y":"\"a"}"#,
        ),
    ] {
        let error = parse(text).unwrap_err();
        assert!(error.contains(advice), "{text:?}: {error}");
        let parsed = parse_from(text.as_bytes(), options).unwrap();
        assert_eq!((&*parsed.bodies.concat(), &*parsed.warnings), (bodies, ""));
    }
}

#[test]
fn a_suspicion_warns_and_keeps_the_reading() {
    for (text, first, warning) in [
        (
            "Stock,,\nname,qty,note\napple,,\npear,,\n",
            r#"{"name":"apple","qty":"","note":""}"#,
            "--csv-header 2",
        ),
        (
            "Our party,\nIn May,\nAt home,\nguest,diet\nAl,\nBo,\nCy,vegan\n",
            r#"{"guest":"Al","diet":""}"#,
            "--csv-header 4",
        ),
        (
            "gene|id|tx,count\nA|1|x,5\nB|2|y,6\n",
            r#"{"gene|id|tx":"A|1|x","count":"5"}"#,
            "--csv-separator",
        ),
        (
            "gene|id,count\nA|1,5\nB|2\n",
            r#"{"gene|id":"A|1","count":"5"}"#,
            "--csv-separator",
        ),
    ] {
        let parsed = parse(text).unwrap();
        assert_eq!(parsed.bodies[0], first);
        assert!(parsed.warnings.contains(warning), "{text:?}: {parsed:?}");
    }
}

fn parse_with(
    text: &'static str,
    header_line: Option<u64>,
    columns: &[&str],
) -> Result<Parsed, String> {
    let options = CsvOptions {
        header_line,
        columns: (!columns.is_empty())
            .then(|| columns.iter().copied().map(str::to_owned).collect()),
        ..CsvOptions::default()
    };
    parse_from(text.as_bytes(), &options)
}

#[test]
fn options_overrule_a_start_that_looks_like_json() {
    let parsed = parse_with("{\n \"v\": 1\n}\nx,y\n1,2\n", Some(4), &[]).unwrap();
    assert_eq!(parsed.bodies, [r#"{"x":"1","y":"2"}"#]);
    assert_eq!(parsed.warnings, "");
    let parsed = parse_with("[\"a\"]\t2\n", None, &["x", "y"]).unwrap();
    assert_eq!(parsed.bodies, [r#"{"x":"[\"a\"]","y":"2"}"#]);
    let parsed = parse_with("{\"a\":1}\n{\"a\":2}\n", Some(1), &[]).unwrap();
    assert!(parsed.warnings.contains("looks like JSON"), "{parsed:?}");
}

#[test]
fn a_replaced_header_is_found_like_any_other() {
    let parsed = parse_with("\na,b\n1,2\n", Some(1), &["x", "y"]).unwrap();
    assert_eq!(parsed.bodies, [r#"{"x":"1","y":"2"}"#]);
    assert!(parsed.warnings.contains("line 2 is replaced"), "{parsed:?}");
    let error = parse_with("a,b\n1,2\n", Some(9), &["x", "y"]).unwrap_err();
    assert!(error.contains("ends before its header"), "{error}");
}

#[test]
fn rows_that_are_wider_than_the_names_are_sent_with_one_warning() {
    let text = "clip;fps\na;25;\nb;30;\nTotal;55;\n";
    for (header_line, columns) in [(None, &[][..]), (Some(1), &[]), (Some(1), &["clip", "fps"])] {
        let Parsed { bodies, warnings } = parse_with(text, header_line, columns).unwrap();
        assert_eq!(bodies[0], r#"{"clip":"a","fps":"25"}"#);
        assert_eq!(warnings.matches("may shift").count(), 1, "{warnings}");
        assert!(
            warnings.contains("--csv-header 1 --csv-columns"),
            "{warnings}"
        );
        assert!(warnings.contains("totals"), "{warnings}");
    }
    let advised = parse_with("a;b\n1;2;\n", Some(1), &["a", "b", "c"]).unwrap();
    assert_eq!(advised.warnings, "");
}

#[test]
fn a_header_that_is_sent_as_a_task_causes_one_warning() {
    let names = ["file_name", "width"];
    for (text, warning) in [
        ("File_Name,Width\na,x\n", "line 1 looks like a header"),
        ("\nWIDTH;File name\nx;a\n", "add --csv-header 2"),
        ("Datei,Breite\na,640\nb,800\n", "line 1 looks like a header"),
        ("a,1\nFile_Name,Width\nb,2\n", "line 2 repeats the header"),
        ("a.jpg,auto\nb.jpg,800\n", ""),
        ("cat,width\ndog,height\n", ""),
    ] {
        let warnings = parse_with(text, None, &names).unwrap().warnings;
        assert!(warnings.contains(warning), "{text:?}: {warnings}");
        let count = warnings.matches("line ").count();
        assert_eq!(count, usize::from(!warning.is_empty()), "{warnings}");
    }
    let advised = parse_with("File,Width\na,1\n", Some(1), &names).unwrap();
    assert_eq!((advised.bodies.len(), &*advised.warnings), (1, ""));
}
