//! Files that may be misread: the warnings, and the advice in refusals.

use super::*;

#[test]
fn a_header_among_the_rows_causes_a_warning() {
    for (text, warning) in [
        ("file\n1\nfile\n2\n", "line 3 repeats the header"),
        ("By,Anna\nfile,width\na,1\n", "line 2 looks like a header"),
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
        ("Script\nls | wc\nid | wc\n", r#"{"Script":"ls | wc"}"#),
        (
            "name,2020\nann,won\nbob,lost\n",
            r#"{"name":"ann","2020":"won"}"#,
        ),
        ("id\nAB1\nAB2\n", r#"{"id":"AB1"}"#),
        ("name\nAnn\nBo Birch\n", r#"{"name":"Ann"}"#),
        (
            "name,city\nann,oslo\nbob,rome\n",
            r#"{"name":"ann","city":"oslo"}"#,
        ),
        (
            "q1,user.email\nA1,a@b.org\nB2,c@d.org\n",
            r#"{"q1":"A1","user.email":"a@b.org"}"#,
        ),
        (
            "#chrom\tstart\nchr1\t5\nchr2\t6\n",
            r##"{"#chrom":"chr1","start":"5"}"##,
        ),
    ] {
        let parsed = parse(text).unwrap();
        assert_eq!((parsed.bodies.len(), &*parsed.bodies[0]), (2, first));
        assert_eq!(parsed.warnings, "", "{text:?}");
    }
}

#[test]
fn a_file_that_could_lose_a_row_to_its_header_is_refused() {
    for text in [
        "clips/a\nclips/b\n",
        "https://a.example/\n",
        "AB1001\nCD1002\nAB1003\n",
        "ann\nbob\ncy\n",
        "a@b.org\nc@d.org\n",
        "a.mov,me\nb.mp4,you\n",
        "AB1,Oslo\nAB2,Rome\n",
        "x,1\ny,2\n",
        "x,1\ny,unknown\n",
        "# made today\n# by me\n1\n",
        "Doe,1984,2020\nRoe,1990,2021\n",
        "Doe,2000\nRoe,350\n",
        "# made today\n# by me\nclip\na\n",
        "# made today, by me\nclip,by\na,me\n",
        "Photos, May\nfile,width\na,640\n",
        "My photos\nfile\na.jpg\n",
        "Full name,\nAl Ash,call back\nBo Birch,\n",
        "Full name,\nAl Ash,\nBo Birch,call back\nCy Cole,\nDi Dunn,\n",
        "Full name\nAl Ash\nBo Birch,call back\nCy Cole\n",
        "Stock,,\nname,qty,note\napple,,\npear,,\n",
    ] {
        let error = parse(text).expect_err(text);
        assert!(error.contains("--csv-header"), "{text:?}: {error}");
        assert!(error.contains("--csv-columns"), "{text:?}: {error}");
    }
}

#[test]
fn a_suspicious_row_causes_a_warning() {
    for (text, warning) in [
        ("only\n", "no row follows"),
        ("Report,,\n,,\na,b,c\n", "no row follows"),
        (
            "by,note\nDoe,x\nRoe, K,\n",
            "line 3 and the first row differ",
        ),
        ("by,city\nDoe, J,\nRoe, K,\n", "line 2 has more fields"),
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
        used_columns: Vec::new(),
    };
    let named = options(None, Some("x,y"), Quotes::Checked);
    let renamed = options(Some(1), Some("x,y"), Quotes::Checked);
    let confirmed = options(Some(1), None, Quotes::Checked);
    let quoted = options(None, None, Quotes::Enclose);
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
        (
            "x\ty\n1\t\"a\n2\tb\"\n",
            "--csv-no-quotes",
            &unquoted,
            r#"{"x":"1","y":"\"a"}{"x":"2","y":"b\""}"#,
        ),
        (
            "x\ty\n1\t\"a\n2\tb\"\n",
            "--csv-quotes",
            &quoted,
            r#"{"x":"1","y":"a\n2\tb"}"#,
        ),
    ] {
        let error = parse(text).unwrap_err();
        assert!(error.contains(advice), "{text:?}: {error}");
        let parsed = parse_from(text.as_bytes(), options).unwrap();
        assert_eq!((&*parsed.bodies.concat(), &*parsed.warnings), (bodies, ""));
    }
}

#[test]
fn the_advice_of_a_header_line_also_covers_a_file_without_a_header() {
    for text in [
        "a,,1\nb,x,2\n",
        "a,1\nb,2,3\nc,3\nd,4\n",
        "a;1\nb;2;\nc;3;\n",
        "Al Ash,\nBo Birch,call\nCy Cole,\nDi Dunn,\n",
    ] {
        let message = parse(text).map_or_else(|error| error, |parsed| parsed.warnings);
        let advice = "--csv-columns NAMES";
        assert!(message.contains(advice), "{text:?}: {message}");

        let advised = parse_with(text, None, &["x", "y", "z"]).unwrap();
        assert_eq!(advised.bodies.len(), text.lines().count(), "{text:?}");
    }
}

#[test]
fn a_suspicion_warns_and_keeps_the_reading() {
    for (text, first, warning) in [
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
    assert!(
        parsed.warnings.contains("line 2 counts as the header"),
        "{parsed:?}"
    );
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

#[test]
fn joined_files_without_a_header_lose_every_byte_order_mark() {
    let text = "\u{feff}a,1\r\n\u{feff}\u{feff}\"b,c\",2\r\n\u{feff}";
    let parsed = parse_with(text, None, &["x", "y"]).unwrap();
    assert_eq!(
        parsed.bodies,
        [r#"{"x":"a","y":"1"}"#, r#"{"x":"b,c","y":"2"}"#]
    );
}

#[test]
fn a_row_of_units_causes_one_warning() {
    for (row, warning) in [
        (",-,$", "line 2 looks like a row of units"),
        (",px,EUR", "line 2 looks like a row of units"),
        ("-,km/h,", "line 2 looks like a row of units"),
        ("(name),,°C", "line 2 looks like a row of units"),
        ("name,px,EUR", "line 2 looks like a header"),
        ("a.jpg,,", ""),
        ("a.jpg,auto,", ""),
        (",NA,NA", ""),
        (",640,-", ""),
    ] {
        let text = format!("file,width,price\n{row}\nb.jpg,800,7.25\nc.jpg,,3.10\n");
        let Parsed { bodies, warnings } = parse(text).unwrap();
        assert_eq!(bodies.len(), 3);
        assert!(warnings.contains(warning), "{row}: {warnings}");
        let count = warnings.matches("line ").count();
        assert_eq!(count, usize::from(!warning.is_empty()), "{row}: {warnings}");
    }
}

#[test]
fn a_backslash_before_a_quote_is_named_as_the_cause() {
    for (rows, is_cause) in [
        (r#""1","a 12\" record""#, true),
        (r#""1","say \"hi\"""#, true),
        (r#""1","12\"""#, true),
        ("\"1\",\"12\\\"\"\n\"2\",\"plain\"", true),
        (r#""C:\dir\","a" b"#, false),
    ] {
        let error = parse(format!("\"id\",\"title\"\n{rows}\n")).unwrap_err();
        assert!(error.starts_with("line 2: "), "{error}");
        assert_eq!(error.contains("backslash"), is_cause, "{error}");
        assert_eq!(error.contains("use --csv-no-quotes"), !is_cause, "{error}");
    }
}
