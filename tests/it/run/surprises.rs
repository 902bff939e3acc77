use super::User;

/// Runs each line with an `ssh` that is a local shell, and checks for its one warning, or for none.
fn check(cases: &[(&str, &str)]) {
    let user = User::new();
    user.write(
        "ssh",
        "#!/bin/sh\nwhile [ \"$1\" != host ]; do shift; done; shift; exec sh -c \"$*\"\n",
    );
    for (line, warning) in cases {
        let ended = user
            .bash(&format!("chmod +x ssh; PATH=$PWD:$PATH; worker run {line}"))
            .expect(0);
        let warnings: Vec<_> = ended
            .stderr
            .lines()
            .filter(|it| it.starts_with("warning"))
            .collect();
        let is_right = match warnings[..] {
            [] => warning.is_empty(),
            [only] => !warning.is_empty() && only.contains(warning),
            _ => false,
        };
        assert!(is_right, "{ended}");
    }
}

#[test]
#[ignore = "slow"]
fn a_name_that_another_shell_would_split_gets_a_warning() {
    check(&[
        (r#"'ssh host "echo {}"' ::: 'a b' 'c d'"#, "another shell"),
        ("ssh -p 22 host echo ::: 'a b'", "another shell"),
        (
            r#"--body-as-code 'bash -c "echo {}"' ::: 'a b'"#,
            "another shell",
        ),
        (r#"'ssh host "test $(printf %q {}) = a\\ b"' ::: 'a b'"#, ""),
        (r#""ssh host \"echo '{}'\"" ::: 'a b'"#, ""),
        ("ssh host echo ::: plain.txt", ""),
        ("ssh -o {} host true ::: 'a b'", ""),
        ("ssh host {} ::: 'echo a b'", ""),
    ]);
}

#[test]
#[ignore = "slow"]
fn a_command_that_is_taken_for_a_program_gets_a_warning() {
    check(&[
        ("'{} || true' ::: 'echo a' 'echo b'", "is not a program"),
        ("--body-as-code 'eval {} | grep -x a' ::: 'echo a'", ""),
        ("'{} | cat' ::: pwd", ""),
    ]);
}

#[test]
fn a_duration_in_months_gets_a_note_with_and_without_a_subcommand() {
    let user = User::new();
    for (line, option) in [
        ("run --timeout DUR true ::: a", "--timeout"),
        ("jobs --delete-older-than DUR", "--delete-older-than"),
        ("--job last --grace DUR", "--grace"),
    ] {
        let stderr = |duration| user.worker(&line.replace("DUR", duration)).expect(0).stderr;
        assert!(
            stderr("1M").contains(&format!("{option} 1M is a month")),
            "{line}"
        );
        assert!(!stderr("1m").contains("is a month"), "{line}");
    }
}

#[test]
#[ignore = "slow"]
fn a_spelling_with_another_meaning_gets_a_warning() {
    check(&[
        ("-C , echo {2} ::: 'a, b'", "with a space"),
        ("-C , echo {1} ::: 'a, b'", ""),
        ("-C ' +' echo {1} ::: 'a  b'", "not a regular expression"),
        ("-C '||' echo {1} ::: 'a||b'", ""),
        ("-r echo ::: a ''", "even with -r"),
        ("--bar echo ::: a ''", ""),
        ("'echo ~{}' ::: root", "is not expanded"),
        ("echo ~{}/bin ::: root", "is not expanded"),
        (r#"'echo "a\"" ~{}' ::: root"#, "is not expanded"),
        ("echo 'about ~{} items' ::: 3", ""),
        (r#"'echo "about ~{} items"' ::: 3"#, ""),
        (r#""echo 3 | awk '\$1 ~{}'" ::: 3"#, ""),
    ]);
}

#[test]
#[ignore = "slow"]
fn ordinary_inputs_pass_the_check_for_arithmetic() {
    let user = User::new();
    for (line, input, output) in [
        (
            "declare -A n=([a]=2); k={}; n[$k]=3; echo ${n[{}]} $((n[$k] * 2))",
            "a",
            "3 6\n",
        ),
        ("echo $((16#{}))", "ff", "255\n"),
        (
            "n=$(echo {} | wc -l); echo $((n + 1))",
            "${a} `b` [c]",
            "2\n",
        ),
        ("grep bash -c <<< {}", "bash", "1\n"),
    ] {
        let ended = user.bash(&format!("worker run --retries 0 '{line}' ::: '{input}'"));
        assert_eq!(ended.expect(0).stdout, output);
    }
    for line in ["echo $((16#{}))", "declare -A n; echo $((n[{}]))"] {
        let refused = user.bash(&format!("worker run '{line}' ::: '$(touch ran)'"));
        refused.expect(1).says("--body-as-code");
    }
    assert_eq!(user.ran(), "");
}

#[test]
#[ignore = "slow"]
fn a_placeholder_never_becomes_empty() {
    let user = User::new();
    for path in ["{}/tmp", r#""$(dirname {})/tmp""#] {
        let line = format!("'f() {{ echo {path}; }}; export -f f; bash -c f'");
        let ended = user.bash(&format!("worker run --retries 0 {line} ::: a/b"));
        assert_eq!(ended.expect(1).says("shell lacks the input").stdout, "");
    }
}

#[test]
#[ignore = "slow"]
fn the_advice_of_a_refusal_works() {
    let user = User::new();
    user.write("a.txt", "x\n");
    for (refused, advice, followed) in [
        (
            r#""flock lock -c 'cat {}'""#,
            "flock FILE sh -c",
            r#""flock lock sh -c 'cat \"\$1\"' sh {}""#,
        ),
        (
            r"$'cat {} - <<\'E\'\n{}\nE'",
            "-I @@",
            r"-I @@ $'cat @@ - <<\'E\'\n{}\nE'",
        ),
        (
            "'cat ${{}%.txt}.txt'",
            "f={};",
            r#"'f={}; cat "${f%.txt}.txt"'"#,
        ),
    ] {
        user.bash(&format!("worker run {refused} ::: a.txt"))
            .expect(2)
            .says(advice);
        let ended = user
            .bash(&format!("worker run {followed} ::: a.txt"))
            .expect(0);
        assert!(ended.stdout.starts_with("x\n"), "{ended}");
    }
    user.bash("f() { :; }; worker run f ::: a")
        .expect(78)
        .says("export -f f");
}

#[test]
fn the_hints_of_a_run_do_not_advise_new_task() {
    let user = User::new();
    user.write("list.json", "[\n{\"a\": 1}\n]\n");

    for (arguments, hint) in [
        ("true < list.json", "| worker run --fields COMMAND`"),
        ("--csv list.json true", "| worker run --fields COMMAND`"),
        ("--colsep , true {1} ::: '\"a\",c'", "--csv FILE`"),
        ("true {} ::: $'a\\n' b", "ends with a newline"),
    ] {
        let ended = user.bash(&format!("worker run {arguments}")).says(hint);

        assert!(!ended.stderr.contains("new_task"), "{ended}");
    }
}
