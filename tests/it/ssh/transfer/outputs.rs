//! What comes back from a host.

use super::fleet::{Fleet, traffic};

#[test]
#[ignore = "needs sshd"]
fn outputs_come_back_and_a_second_call_moves_only_what_has_changed() {
    let Some(fleet) = Fleet::new(&["a"]) else {
        return;
    };
    fleet.script(
        "make",
        r#"case $1 in
        file) cp file "$2"; chmod 750 "$2" ;;
        own) mv own out/own ;;
        tree) mkdir -p "$2/empty" "$2/sub"; cp -p tree "$2/sub/leaf"; ln -s sub/leaf "$2/link" ;;
        esac
        echo changed > "$1""#,
    );
    fleet.sh("for name in file own tree; do echo $name > $name; done; touch -d @1000 tree");
    let program = fleet.files_here("")["make"];
    let call = || {
        let line = "run -S a --transfer --output out/{} --extra-files delete --log-format json \
            './make {} {out} | cat' ::: file own tree";
        fleet.worker(line).expect(0)
    };

    assert_eq!(traffic(&call()), [program + 14, 14]);
    let outputs = "file own tree tree/empty tree/link tree/sub tree/sub/leaf";
    assert_eq!(fleet.listing("out"), outputs);
    assert_eq!(
        fleet.sh("cat file own tree; cd out; cat file own tree/link"),
        "file\nown\ntree\n".repeat(2)
    );
    assert_eq!(
        fleet.sh("cd out; stat -c %a file; stat -c %Y tree/sub/leaf; readlink tree/link"),
        "750\n1000\nsub/leaf\n"
    );

    let second = call();
    assert_eq!(traffic(&second), [0, 0]);
    assert_eq!(second.events("job")[0]["up_to_date"], 3);

    fleet.sh("echo longer > own");
    assert_eq!(traffic(&call()), [program + 7, 7]);
    assert_eq!(fleet.sh("cat out/own"), "longer\n");
    assert_eq!(fleet.listing("out"), outputs);
    fleet.assert_hosts_are_clean();
}

#[test]
#[ignore = "needs sshd"]
fn extra_files_come_back_on_request_if_they_have_the_stem_of_the_output() {
    let Some(fleet) = Fleet::new(&["a"]) else {
        return;
    };
    fleet.script(
        "make",
        r#"echo reads > "$1.bam"; touch "$1.bam.bai" "$1-log""#,
    );
    let call = |options: &str| {
        let ended = fleet.worker(&format!("run -S a --transfer --output {{}}.bam {options}"));
        ended.expect(0)
    };

    fleet
        .worker("run -S a --transfer --output {}.bam ./make ::: x")
        .expect(1)
        .says("`x.bam.bai`")
        .says("`--extra-files keep`");
    assert_eq!(fleet.listing(""), "make");

    call("--extra-files delete ./make ::: x");
    assert_eq!(fleet.listing(""), "make x.bam");

    call("--extra-files keep ./make ::: y");
    assert_eq!(fleet.listing(""), "make x.bam y-log y.bam y.bam.bai");

    // An output must not count as complete if a part of its set cannot come back.
    fleet
        .worker("run -S a --transfer --output {}.mpd --extra-files keep touch {out} {out//}/chunk-{} ::: z")
        .expect(1)
        .says("has written `chunk-z`, but");
    assert_eq!(fleet.listing(""), "make x.bam y-log y.bam y.bam.bai");
}

#[test]
#[ignore = "needs sshd"]
fn the_spellings_of_parallel_make_the_output_each_time() {
    let Some(fleet) = Fleet::new(&["a"]) else {
        return;
    };
    fleet.sh("echo text > x");

    let trc = "--trc {}.new";
    for options in [trc, "--transfer --return {}.new --cleanup", trc] {
        let ended = fleet.worker(&format!(
            "run -S a {options} 'cat {{}} {{}} > {{}}.new' ::: x"
        ));
        ended.expect(0).says("5 B sent, 10 B received");
        assert_eq!(fleet.sh("cat x x.new"), "text\n".repeat(3));
    }
}

#[test]
#[ignore = "needs sshd"]
fn an_output_that_is_incomplete_or_dangerous_stays_away() {
    let Some(fleet) = Fleet::new(&["a"]) else {
        return;
    };
    fleet.script(
        "make",
        r#"case $1 in
        failed) echo half > "$2"; exit 1 ;;
        misnamed) touch other ;;
        setuid) touch "$2"; chmod u+s "$2" ;;
        pipe) mkfifo "$2" ;;
        link) ln -s ../make "$2" ;;
        upward) mkdir "$2"; ln -s ../../make "$2/link" ;;
        absolute) mkdir "$2"; ln -s "$BOARD" "$2/link" ;;
        good) touch "$2" ;;
        esac"#,
    );

    let ended = fleet.worker(
        "run -S a --transfer --retries 0 --output out/{} ./make {} {out} \
         ::: failed misnamed setuid pipe link upward absolute good",
    );

    let mut ended = ended.expect(1).says("1 done, 7 failed");
    for reason in [
        "created `other` instead of `out/misnamed`",
        "`setuid` is refused, because it has a setuid",
        "`pipe` cannot travel",
        "`link` is refused, because it is a symbolic link",
        "`upward/link` is refused",
        "`absolute/link` is refused",
    ] {
        ended = ended.says(reason);
    }
    assert_eq!(fleet.listing(""), "make out out/good");
    fleet.assert_hosts_are_clean();
}

#[test]
#[ignore = "needs sshd"]
fn an_empty_output_does_not_stand_for_work_that_stays_on_the_host() {
    let Some(fleet) = Fleet::new(&["a"]) else {
        return;
    };
    fleet.script(
        "work",
        r#"case $1 in
        converted) cp converted converted.png ;;
        edited) echo more >> edited ;;
        removed) rm removed ;;
        esac
        touch "$2""#,
    );
    fleet.sh("touch converted edited read removed");
    let command = "--output done/{} ./work {} {out}";

    for (input, error) in [
        ("converted", "`converted.png` on the host"),
        ("edited", "`edited` on the host"),
        (
            "removed",
            "`removed` on the host, and only its empty output",
        ),
    ] {
        let ended = fleet.worker(&format!("run -S a --transfer {command} ::: {input}"));
        ended.expect(1).says(error);
    }
    fleet
        .worker(&format!("run -S a --transfer {command} ::: read"))
        .expect(0);
    assert_eq!(fleet.listing("done"), "read");

    let discarding = format!(
        "run -S a --transfer --extra-files delete {command} ::: converted edited read removed"
    );
    fleet.worker(&discarding).expect(0);
    assert_eq!(fleet.listing("done"), "converted edited read removed");
}

#[test]
#[ignore = "needs sshd"]
fn an_output_never_replaces_its_own_input() {
    let Some(fleet) = Fleet::new(&["a"]) else {
        return;
    };
    // A file that was made from no other file may be made again, although an input names it.
    fleet
        .worker("run --output {}.txt 'seq {} > {out}' ::: 3")
        .expect(0);

    fleet
        .worker("run -S a --transfer --force --output {} 'sort -r {} > {out}' ::: 3.txt")
        .expect(1)
        .says("`3.txt` is its own input");
    assert_eq!(fleet.sh("cat 3.txt"), "1\n2\n3\n");
    assert_eq!(fleet.listing(""), "3.txt");
}
