//! What reaches a host, and where it is kept there.

use super::fleet::{Fleet, traffic};
use std::fs;

/// The size of a base file of which a disk of 30 MB does not keep a copy.
const LARGE: u64 = 8_000_001;

#[test]
#[ignore = "needs sshd"]
fn an_input_gets_the_files_that_it_names_and_no_others() {
    let Some(fleet) = Fleet::new(&["a"]) else {
        return;
    };
    fleet.script(
        "bin/describe",
        r#"echo "$TASK_NUMBER:"
        find . -mindepth 1 ! -name bin ! -name in -printf '%P %y %m %Ts\n' | sort
        for name; do [ ! -f "$name" ] || cat "$name"; done

        scratch=$(echo ~/.cache/work-queue/wq-scratch-*[0-9a-f])
        case $PWD in "$scratch"/*) ;; *) echo "runs in $PWD" ;; esac
        [ "$(stat -c %a "$scratch")" = 700 ] || echo "is not private"
        echo "remark $TASK_NUMBER" >&2"#,
    );
    fleet.sh(r#"mkdir -p in tree/empty tree/sub
        for name in 'in/a b' in/other tree/sub/leaf target own; do echo "$name" > "$name.txt"; done
        ln -s target.txt link.txt
        chmod 640 'in/a b.txt'; chmod 750 tree/sub; chmod 500 tree/sub/leaf.txt
        find . -exec touch -d @1000 {} +; touch -d @2000 tree/sub target.txt"#);
    fs::write(fleet.hosts.path_on("a", "work/own.txt"), "the host's\n").unwrap();

    let ended = fleet.worker(
        r#"run -S a --transfer -j 1 --prefetch 4 -k --colsep , bin/describe {1} {2} \
        ::: 'in/a b.txt,word' tree,link.txt "$PWD/own.txt,./in/other.txt" no,files"#,
    );

    let ended = ended.expect(0).says("remark 4");
    let expected = "\
1:
bin/describe f 755 1000
in/a b.txt f 640 1000
in/a b
2:
bin/describe f 755 1000
link.txt f 644 2000
tree d 755 1000
tree/empty d 755 1000
tree/sub d 750 2000
tree/sub/leaf.txt f 500 1000
target
3:
bin/describe f 755 1000
in/other.txt f 644 1000
the host's
in/other
4:
bin/describe f 755 1000
";
    assert_eq!(ended.stdout, expected, "{ended}");
    fleet.assert_hosts_are_clean();
}

#[test]
#[ignore = "needs sshd"]
fn base_files_travel_once_per_host_and_each_input_gets_them_unchanged() {
    let Some(fleet) = Fleet::new(&["a", "b"]) else {
        return;
    };
    fleet.script(
        "job.sh",
        r#"touch "$BOARD/$(hostname)"
        until [ -e "$BOARD/a" ] && [ -e "$BOARD/b" ]; do sleep 0.05; done
        echo "$(cat ref/small) $(wc -c < ref/large)" >> "$BOARD/seen"
        echo changed > ref/small; rm ref/large"#,
    );
    fleet.sh(&format!(
        "mkdir ref; echo small > ref/small; head -c {LARGE} /dev/zero > ref/large"
    ));
    let size: u64 = fleet.files_here("").values().sum();

    let ended = fleet.worker(
        "run -S a,b --transfer -j 2 --prefetch 2 --basefile job.sh --basefile ref --extra-files delete \
         --log-format json sh job.sh ::: 1 2 3 4 5 6",
    );

    assert_eq!(traffic(&ended.expect(0)), [2 * size, 0]);
    assert_eq!(
        fleet.sh("cat ../board/seen"),
        format!("small {LARGE}\n").repeat(6)
    );
    fleet.assert_hosts_are_clean();
}

#[test]
#[ignore = "needs sshd"]
fn a_host_that_is_short_of_room_shares_a_base_file_and_fails_an_input_that_changes_it() {
    let Some(mut fleet) = Fleet::new(&[]) else {
        return;
    };
    fleet.add("a", "30m");
    fleet.script(
        "job",
        r"case $1 in
        writes) echo more >> large ;;
        insists) chmod u+w large; echo more >> large; exit ;;
        esac
        wc -c < large",
    );
    fleet.sh(&format!("head -c {LARGE} /dev/zero > large"));

    let ended = fleet.worker(
        "run -S a --transfer -j 1 --retries 0 --basefile large --extra-files delete ./job ::: writes insists reads",
    );

    let ended = ended.expect(1).says("2 done, 1 failed");
    let ended = ended.says("has changed the base file `large`");
    assert_eq!(
        ended.stderr.matches("share the largest").count(),
        1,
        "{ended}"
    );
    assert_eq!(ended.stdout, format!("{LARGE}\n").repeat(2), "{ended}");
    assert_eq!(fleet.files_here("")["large"], LARGE);
}

#[test]
#[ignore = "needs sshd"]
fn workdir_holds_the_scratch_directories_and_this_machine_works_on_copies_too() {
    let Some(fleet) = Fleet::new(&["a"]) else {
        return;
    };
    fleet.script(
        "job",
        r#"touch "$BOARD/$1"
        until [ -e "$BOARD/1" ] && [ -e "$BOARD/2" ]; do sleep 0.05; done
        pwd; hostname >> "$BOARD/hosts"; mv "$1" "$2""#,
    );
    fleet.sh("echo one > 1; echo two > 2");
    let disk = fleet.hosts.path("home/disk").display().to_string();

    let ended = fleet.worker(&format!(
        "run -S a,: --transfer -j 1 --prefetch 1 --workdir {disk} --output {{}}.out ./job {{}} {{out}} ::: 1 2"
    ));

    let ended = ended.expect(0);
    let scratch = format!("{disk}/wq-scratch-");
    assert_eq!(ended.stdout.matches(&scratch).count(), 2, "{ended}");
    assert_eq!(fleet.sh("sort -u ../board/hosts | wc -l"), "2\n");
    assert_eq!(fleet.sh("cat 1 2 1.out 2.out"), "one\ntwo\n".repeat(2));

    assert_eq!(fleet.listing("../home/disk"), "");
    let on_host: Vec<_> = fleet.files_on("a").into_keys().collect();
    assert_eq!(on_host, ["disk"]);
}

#[test]
#[ignore = "needs sshd"]
fn added_workers_inherit_the_option() {
    let Some(fleet) = Fleet::new(&["a", "b"]) else {
        return;
    };
    fleet.script(
        "job",
        r#"touch "$BOARD/$1"
        until [ -e "$BOARD/go" ]; do sleep 0.05; done
        mv "$1" "$1.out""#,
    );
    fleet.sh("for n in 1 2 3; do echo $n > $n; done");
    let name = &fleet.hosts.queue;

    let run = fleet.start(&format!(
        "run -q {name} -S a --transfer -j 1 --prefetch 1 --output {{}}.out ./job ::: 1 2 3"
    ));
    fleet.wait_for_post("1");
    let remote = fleet.start(&format!("--job {name} -S b"));
    fleet.wait_for_post("2");
    let local = fleet.start(&format!("--job {name}"));
    fleet.wait_for_post("3");
    fleet.post("go");

    for added in [remote, local] {
        added.ended().expect(0).says("2 B received");
    }
    run.ended().expect(0).says("other workers did 2 inputs");
    assert_eq!(fleet.sh("cat 1 2 3 *.out"), "1\n2\n3\n".repeat(2));

    fleet.assert_hosts_are_clean();
    let cache = fleet.listing("../cache");
    assert!(!cache.contains("wq-scratch"), "{cache}");
}
