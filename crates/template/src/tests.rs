use super::*;
use std::ffi::OsString;

fn filled(word: &str, body: &str, syntax: &Syntax) -> Result<String, String> {
    let input = Input {
        body: body.as_bytes(),
        number: Some(7),
        slot: 2,
    };
    let arguments = Arguments::parse(&[word.into()], syntax).expand(&[input], None)?;
    let words: Vec<_> = arguments
        .iter()
        .map(|word| word.to_str().unwrap())
        .collect();
    Ok(words.join("|"))
}

fn columns(separator: &str) -> Syntax {
    Syntax::Columns {
        separator: separator.to_owned(),
    }
}

/// The expected values are what `parallel --dry-run '{.}|{/}|{//}|{/.}'` prints.
#[test]
fn parts_of_paths_are_those_of_gnu_parallel() {
    for (path, parts) in [
        ("a.b/c", "a.b/c|c|a.b|c"),
        ("a/b.tar.gz", "a/b.tar|b.tar.gz|a|b.tar"),
        ("a//b.c", "a//b|b.c|a|b"),
        ("noext", "noext|noext|.|noext"),
        ("/abs.x", "/abs|abs.x|/|abs"),
        ("/", "/||/|"),
        ("x.", "x|x.|.|x"),
        ("", "||.|"),
        ("http://h/x.jpg?q=1", "http://h/x|x.jpg?q=1|http://h|x"),
    ] {
        assert_eq!(
            filled("{.}|{/}|{//}|{/.}", path, &Syntax::Standard).unwrap(),
            parts
        );
    }
}

#[test]
fn a_leading_dot_starts_no_extension() {
    let stored = Syntax::Stored(Rules::Format16, Syntax::Standard.into());
    for (path, parts, stored_parts) in [
        (".env", ".env|.env", "|"),
        ("a.b/.env", "a.b/.env|.env", "a.b/|"),
        (".git/", ".git/|.git", ".git/|"),
        (".env.local", ".env|.env", ".env|.env"),
        ("..", "..|..", ".|."),
    ] {
        assert_eq!(filled("{.}|{/.}", path, &Syntax::Standard).unwrap(), parts);
        assert_eq!(filled("{.}|{/.}", path, &stored).unwrap(), stored_parts);
    }
}

#[test]
fn a_directory_has_its_name_despite_a_final_slash() {
    let stored = Syntax::Stored(Rules::Format15, Syntax::Standard.into());
    for (path, parts, stored_parts) in [
        ("data/x/", "x|data|x", "|data|"),
        ("dir.x/", "dir.x|.|dir", "|.|"),
        ("a/b//", "b|a|b", "|a|"),
    ] {
        let word = "{/}|{//}|{/.}";
        assert_eq!(filled(word, path, &Syntax::Standard).unwrap(), parts);
        assert_eq!(filled(word, path, &stored).unwrap(), stored_parts);
    }

    let row = r#"{"dir": "data/x/"}"#;
    assert_eq!(filled("{dir/}", row, &Syntax::Fields).unwrap(), "x");
}

#[test]
fn json_and_nested_parameters_keep_their_braces_beside_named_fields() {
    let row = r#"{"n": 1}"#;
    for (word, whole) in [
        (r#"{"a":{"b":"{n}"}}"#, r#"{"a":{"b":"1"}}"#),
        (r#"{"a":{"b":{n}}}"#, r#"{"a":{"b":1}}"#),
        (r#"{"a":{n},"b":{"seed":2}}"#, r#"{"a":1,"b":{"seed":2}}"#),
        (r#"{{"a":{{"b":{n}}}}}"#, r#"{"a":{"b":1}}"#),
        (r#"{"a":{"b":{n}}}}}"#, r#"{"a":{"b":1}}"#),
        ("${A:-${B}} {n}", "${A:-${B}} 1"),
        (
            "awk '{{print}}' ${A:-${B}} {n}",
            "awk '{print}' ${A:-${B}} 1",
        ),
    ] {
        assert_eq!(filled(word, row, &Syntax::Fields).unwrap(), whole);
    }

    let stored = Syntax::Stored(Rules::Format15, Syntax::Fields.into());
    assert_eq!(
        filled("${A:-${B}} {n}", row, &stored).unwrap(),
        "${A:-${B} 1"
    );
}

#[test]
fn every_placeholder_is_replaced_once() {
    for (word, whole) in [
        ("plain", "plain"),
        ("x={} {}.", "x=a{} a{}."),
        ("{{}{ }{x}{", "{a{}{ }{x}{"),
        ("$${}${#}{#}", "$$a{}${#}7"),
        ("x{2}{0}", "x{2}{0}"),
    ] {
        assert_eq!(filled(word, "a{}", &Syntax::Standard).unwrap(), whole);
    }
}

#[test]
fn columns_are_numbered_from_one() {
    let with = |word| filled(word, "a/b.jpg::50%::", &columns("::"));
    assert_eq!(with("{2} {1/.}.png [{3}]").unwrap(), "50% b.png []");
    assert_eq!(with("{}{0}${1}").unwrap(), "a/b.jpg::50%::{0}${1}");
    assert_eq!(with("{4}").unwrap_err(), "the task has no column 4");
}

#[test]
fn each_list_gives_a_word() {
    let lists = |count, separator: Option<&str>| Syntax::Lists {
        count,
        separator: separator.map(str::to_owned),
        custom: None,
    };
    for (word, body, syntax, expected) in [
        (
            "{2.} {1} {3} {%}",
            "a 'b c.d'",
            lists(2, None),
            "b c a {3} 3",
        ),
        ("x{}y", "a 'b c'", lists(2, None), "xa|b cy"),
        ("{1} {}", "it's", lists(1, None), "it's it's"),
        ("{3}{.}", "a.x,b c", lists(2, Some(",")), "ca|b|c"),
    ] {
        assert_eq!(filled(word, body, &syntax).unwrap(), expected);
    }
    let error = filled("{}", "a", &lists(2, None)).unwrap_err();
    assert_eq!(error, "the task does not have 2 values");
}

fn mistake(line: &str) -> Option<ScriptMistake> {
    let words: Vec<OsString> = line.split('|').map(OsString::from).collect();
    script_mistake(&words, &columns(","))
}

#[test]
fn a_body_in_a_script_is_code() {
    for line in [
        "sh|-c|echo {}",
        "/bin/bash|-c|{}",
        "bash|-euo|pipefail|-c|convert '{}'",
        "bash|--norc|-lc|convert {}",
        "bash|--rcfile|x|-c|{}",
        "bash|-c|-e|{}",
        "zsh|-o|extendedglob|-c|{}",
        "fish|--command|{}",
        "fish|--command=echo {}",
        "fish|-C|echo {}|x",
        "busybox|sh|-c|{}",
        "env|sh|-c|{}",
        "/usr/bin/env|-i|A=b|bash|-c|x {}",
        "env|-S|sh -c {}",
        "env|-Ssh -c {}",
        "nice|-n|10|timeout|5|sh|-c|{}",
        "sudo|-u|www|sh|-c|{}",
        "sh|-c|convert {/.}",
        "sh|-c|convert {1} {#}",
    ] {
        assert_eq!(mistake(line), Some(ScriptMistake::RunsTask), "{line}");
    }
}

#[test]
fn a_body_beside_the_script_is_data() {
    for line in [
        "sh|-c|convert \"$1\"|sh|{}",
        "sh|-c|convert \"${1}\" ${#}|sh|{1}",
        "sh|-c|convert \"$0\" $1|{}",
        "sh|-c|convert \"$1\"|{}|{}",
        "sh|-c|date|{}",
        "bash|script.sh|{}",
        "bash|script.sh|-c|{}",
        "sh|-c|cat",
        "bash|-s|{}",
        "convert.sh|{}",
        "echo|sh|-c|{}",
        "grep|-c|{}",
        "env|A=b|convert.sh|{}",
        "sh",
        "",
    ] {
        assert_eq!(mistake(line), None, "{line}");
    }
}

#[test]
fn a_body_in_place_of_the_script_s_name_is_not_found() {
    for line in [
        "sh|-c|convert \"$1\"|{}",
        "bash|-c|convert \"$@\"|{}",
        "env|sh|-c|mv \"$1\" \"${2}\"|{}|{.}.old",
    ] {
        assert_eq!(mistake(line), Some(ScriptMistake::LacksName), "{line}");
    }
}

const RECORD: &str = r#"{"file":"in/a b.jpg","Größe":1.50,"big":12345678901234567890123,"No.":"4",
    "a":{"b":[true,"{file}"]},"x.y":"flat","x":{"y":"nested"},"id":1,"ID":2,"none":null,"nul":"\u0000"}"#;

#[test]
fn fields_are_found_by_name() {
    for (word, expected) in [
        ("{file} {file/.}.png {FILE//}", "in/a b.jpg a b.png in"),
        ("{größe} {big} {#}", "1.50 12345678901234567890123 7"),
        ("{a.b.0} {A.B.1} {a.b}", r#"true {file} [true,"{file}"]"#),
        ("{No.} {x.y} {id} {ID}", "4 flat 1 2"),
        (
            "{{id}} {{{id}}} {{}} ${HOME} } {",
            "{id} {1} {} ${HOME} } {",
        ),
        ("{}", RECORD),
    ] {
        assert_eq!(filled(word, RECORD, &Syntax::Fields).unwrap(), expected);
    }
}

#[test]
fn an_unusable_field_is_explained() {
    for (word, body, expected) in [
        (
            "{c}",
            r#"{"a":1,"b":2}"#,
            "no field `c`; fields present: a, b",
        ),
        ("{a.c}", RECORD, "no field `a.c`; fields present: a.b"),
        ("{Id}", RECORD, "ambiguous: ID, id"),
        ("{none}", RECORD, "is null"),
        ("{nul}", RECORD, "NUL byte"),
        ("{a}", "a.jpg", "not a JSON object"),
        ("{a}", "[1]", "not a JSON object"),
    ] {
        let error = filled(word, body, &Syntax::Fields).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_custom_placeholder_is_the_only_one() {
    let syntax = Syntax::Custom("@@".to_owned());
    assert_eq!(
        filled("s{/}{}{#} @@@", "a@@", &syntax).unwrap(),
        "s{/}{}{#} a@@@"
    );
}

#[test]
fn quoted_csv_is_recognised() {
    let arguments = Arguments::parse(&[], &columns(","));
    assert!(arguments.split_quoted_csv(br#"1, "Smith, J",2"#));
    assert!(!arguments.split_quoted_csv(br#"disk,3.5""#));
}

#[test]
fn hints_spare_shell_parameters_and_regular_expressions() {
    let has_hint = |word: &str, syntax| literal_placeholder_hint(&[word.into()], &syntax).is_some();
    assert!(has_hint("gpu{%}", Syntax::Standard));
    assert!(!has_hint("HEAD@{1} a{2} ${%}", Syntax::Standard));
    assert!(has_hint("in/{File", Syntax::Fields));
    assert!(!has_hint("{File name} {{x", Syntax::Fields));

    let lacks = |word: &str, syntax| lacks_positions(&[word.into()], &syntax);
    assert!(lacks("out/{1.}", Syntax::Standard));
    assert!(!lacks(r"${1} [0-9]{4} \d{2}", Syntax::Standard));
    assert!(!lacks("{1}", columns(",")));
}

#[test]
fn only_a_forgotten_option_explains_unfilled_braces() {
    let body = br#"{"name":"a","size":{"w":1},"note":null}"#;
    let columns = Syntax::Columns {
        separator: ",".to_owned(),
    };
    let custom = Syntax::Custom("@@".to_owned());
    for (line, syntax, option) in [
        ("cards/{name}", &Syntax::Standard, Some("--fields")),
        ("{other} {Size.w}", &Syntax::Standard, Some("--fields")),
        ("root@{name}", &Syntax::Standard, Some("--fields")),
        ("MY_TASK_{name}", &Syntax::Standard, Some("--fields")),
        ("{name} ${TASK_ID}", &Syntax::Standard, None),
        ("{note/.}", &columns, Some("--fields instead of --colsep")),
        ("sh -c {name}", &Syntax::Standard, None),
        ("sh -c {1}", &Syntax::Standard, None),
        ("sh -c $1 {name}", &Syntax::Standard, None),
        ("sh -c $1 sh {name}", &Syntax::Standard, Some("--fields")),
        ("out{1.}.png", &Syntax::Standard, Some("--colsep STR")),
        ("{2}", &Syntax::Standard, Some("--colsep STR")),
        ("{name} {1}", &custom, None),
        ("{name} {1} {}", &Syntax::Standard, None),
        ("{name} {#}", &Syntax::Standard, None),
        ("{name} $TASK_HEADER_URL", &Syntax::Standard, None),
        ("{{name}}", &Syntax::Fields, None),
        ("{{x}} {name}", &Syntax::Standard, None),
        ("{0}-{1}", &Syntax::Standard, None),
        (
            "{other} ${1} ${name} %{name} HEAD@{1} [a-z]{1} a{2}",
            &Syntax::Standard,
            None,
        ),
    ] {
        let command = Invocation {
            program: &"env".into(),
            arguments: &line.split(' ').map(Into::into).collect::<Vec<_>>(),
            syntax,
            allows_body_as_code: false,
        };
        let unfilled = Suspects::find(&command).unfilled(body);
        assert_eq!(
            unfilled.and_then(|unfilled| unfilled.option),
            option,
            "{line}"
        );
    }
}

#[test]
fn an_unfilled_position_counts_where_a_name_begins() {
    let lists = |count| Syntax::Lists {
        count,
        separator: None,
        custom: None,
    };
    let in_line = |line: &str, syntax| unfilled_position(&[line.into()], true, &syntax);
    let in_words = |words: &[&str]| {
        let words: Vec<_> = words.iter().map(OsString::from).collect();
        unfilled_position(&words, false, &Syntax::Standard)
    };

    for line in [
        "mv {} {2}.bak",
        "cat {} >\"{2}\"",
        "cp {} $HOME/{2}",
        "echo $(cat {2})",
    ] {
        assert_eq!(in_line(line, lists(1)).as_deref(), Some("{2}"), "{line}");
        assert_eq!(in_line(line, lists(2)), None, "{line}");
        assert_eq!(in_line(line, columns(",")), None, "{line}");
        assert_eq!(
            in_line(line, Syntax::Custom("@".to_owned())),
            None,
            "{line}"
        );
    }
    assert_eq!(in_words(&["mv", "{}", "a/{2/.}"]).unwrap(), "{2/.}");
    assert!(in_words(&["sh", "-c", "mv \"$1\" {2}", "sh", "{}"]).is_some());

    for line in [
        "sed -E 's/ {2}/x/; s/\\/{2}/x/' {}",
        "grep -E 'a{2}' {} # {2}",
        "echo {2..5} {2,3} ${2} {0} @{2}",
        "echo {2\\}",
    ] {
        assert_eq!(in_line(line, lists(1)), None, "{line}");
    }
    assert_eq!(in_words(&["grep", "-E", "^ {2}a", "{}"]), None);
}
