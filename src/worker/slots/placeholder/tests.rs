use super::*;

fn filled(word: &str, body: &str, colsep: Option<&str>) -> Result<String, String> {
    let (body, number) = (body.as_bytes(), Some(7));
    let values = Values {
        body,
        number,
        colsep,
    };
    let word = CString::new(word).unwrap();
    let whole = values.put_into(&word)?.into_owned();
    Ok(whole.into_string().unwrap())
}

/// What `parallel --dry-run '{.}|{/}|{//}|{/.}'` prints.
#[test]
fn parts_of_paths_are_those_of_gnu_parallel() {
    for (path, parts) in [
        ("a.b/c", "a.b/c|c|a.b|c"),
        ("a/b.tar.gz", "a/b.tar|b.tar.gz|a|b.tar"),
        (".bashrc", "|.bashrc|.|"),
        ("dir/.bashrc", "dir/|.bashrc|dir|"),
        ("dir.x/", "dir.x/||.|"),
        ("a/b//", "a/b//||a|"),
        ("a//b.c", "a//b|b.c|a|b"),
        ("noext", "noext|noext|.|noext"),
        ("/abs.x", "/abs|abs.x|/|abs"),
        ("/", "/||/|"),
        ("..", ".|..|.|."),
        ("x.", "x|x.|.|x"),
        ("", "||.|"),
        ("http://h/x.jpg?q=1", "http://h/x|x.jpg?q=1|http://h|x"),
    ] {
        assert_eq!(filled("{.}|{/}|{//}|{/.}", path, None).unwrap(), parts);
    }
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
        assert_eq!(filled(word, "a{}", None).unwrap(), whole);
    }
}

#[test]
fn columns_are_numbered_from_one() {
    let with = |word| filled(word, "a/b.jpg::50%::", Some("::"));
    assert_eq!(with("{2} {1/.}.png [{3}]").unwrap(), "50% b.png []");
    assert_eq!(with("{}{0}${1}").unwrap(), "a/b.jpg::50%::{0}${1}");
    assert_eq!(with("{4}").unwrap_err(), "the task has no column 4");
}

fn mistake(line: &str) -> Option<ScriptMistake> {
    let words: Vec<OsString> = line.split('|').map(OsString::from).collect();
    script_mistake(&words, Some(","))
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
