//! Files whose header is found by the columns that the command names.

use super::*;

fn parse_for(text: &str, columns: &[&str]) -> Result<Parsed, String> {
    let options = CsvOptions {
        used_columns: columns.iter().copied().map(str::to_owned).collect(),
        ..CsvOptions::default()
    };

    let input = Cursor::new(text.as_bytes().to_vec());
    let parsed = parse_from(input.clone(), &options);
    assert_eq!(parsed, parse_from(Trickle(input), &options));
    parsed
}

#[test]
fn whatever_stands_above_the_named_columns_is_skipped() {
    let longest = "key|value\n".repeat(999);
    for title in [
        "",
        "Photos\n",
        "Photos, May 2024\n",
        "# made|by me\n",
        "file|photos.csv\n",
        "[Header]||\nVersion|5|\n||\n[Data]||\n",
        &longest,
    ] {
        for separator in [",", ";", "\t", "|"] {
            let text = format!("{title}File|No.\na|\nb|\n").replace('|', separator);
            let Parsed { bodies, warnings } = parse_for(&text, &["file/.", "No."]).unwrap();
            assert_eq!(
                bodies,
                [r#"{"File":"a","No.":""}"#, r#"{"File":"b","No.":""}"#]
            );
            assert_eq!(warnings, "", "{text:?}");
        }
    }
}

#[test]
fn a_named_column_settles_what_is_otherwise_ambiguous() {
    for (text, column, body) in [
        ("name\nann\n", "name", r#"{"name":"ann"}"#),
        ("a;b,c\n1;2,5\n", "a", r#"{"a":"1","b,c":"2,5"}"#),
        ("x,1\ny,2\n", "1", r#"{"x":"y","1":"2"}"#),
        (
            "Cars\n,mpg\nFiat,32\n",
            "column1",
            r#"{"column1":"Fiat","mpg":"32"}"#,
        ),
    ] {
        assert_eq!(parse_for(text, &[column]).unwrap().bodies, [body]);
    }
}

#[test]
fn a_missing_column_leaves_the_header_to_the_detection() {
    let parsed = parse_for("a,b\n1,2\n", &["a", "c"]).unwrap();
    assert_eq!(parsed.bodies, [r#"{"a":"1","b":"2"}"#]);
}

#[test]
fn a_value_that_equals_the_name_makes_no_header() {
    for (text, column, first) in [
        (
            "path,kind\na,dir\nb,file\nc,dir\n",
            "file",
            r#"{"path":"a","kind":"dir"}"#,
        ),
        (
            "id,type\n1,user\n2,bot\n",
            "user",
            r#"{"id":"1","type":"user"}"#,
        ),
        ("x,y\n1,2\n,3\n", "column1", r#"{"x":"1","y":"2"}"#),
    ] {
        assert_eq!(parse_for(text, &[column]).unwrap().bodies[0], first);
    }
}

#[test]
fn a_title_that_has_the_name_makes_no_header() {
    for (text, column, body) in [
        (
            "Email\n\nname;email\nann;a@x\n",
            "email",
            r#"{"name":"ann","email":"a@x"}"#,
        ),
        (
            "Sales,,\narea,sales,year\nnorth,10,2020\n",
            "sales",
            r#"{"area":"north","sales":"10","year":"2020"}"#,
        ),
    ] {
        assert_eq!(parse_for(text, &[column]).unwrap().bodies, [body]);
    }

    let two_dates = "Date,2024-01-31\nAccount,123\n\nDate,Amount\n2024-01-02,10\n";
    assert!(parse_for(two_dates, &["date"]).is_err());
}

#[test]
fn a_header_with_an_unnamed_column_is_no_title() {
    let error = parse_for("name,,score\nann,x,absent\nbob,y,7\ncarl,z,9\n", &[]).unwrap_err();
    assert!(error.contains("column 2 has a value"), "{error}");
}
