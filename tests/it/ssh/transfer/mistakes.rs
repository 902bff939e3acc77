//! Commands and tasks that cannot work with files that travel.

use super::fleet::{Fleet, traffic};
use crate::env::{self, Admin};
use amiquip::AmqpProperties;
use serde_json::Value;

#[test]
#[ignore = "needs sshd"]
fn work_that_would_vanish_and_files_that_cannot_travel_fail_at_once() {
    let Some(fleet) = Fleet::new(&["a"]) else {
        return;
    };
    fleet.script(
        "job",
        r#"echo "$1" >> "$BOARD/attempts"
        case $1 in
        zipped) gzip -k zipped ;;
        edited) echo more >> edited ;;
        tidy) touch temporary; rm temporary ;;
        needy) sh helper.sh ;;
        esac"#,
    );
    fleet.sh("touch zipped edited helper.sh absolute ../above");
    let before = fleet.files_here("");

    let ended = fleet.worker(
        r#"run -S a --transfer --retries 1 --backoff 1ms ./job ::: zipped edited tidy needy "$PWD/absolute" ../above"#,
    );

    let mut ended = ended.expect(1).says("1 done, 5 failed");
    for text in [
        "`zipped.gz` on the host",
        "`edited` on the host",
        "name the result with --output",
        "`--extra-files delete`",
        "/absolute` cannot travel",
        "`../above` cannot travel",
        "list them by relative names",
        "add --basefile helper.sh",
    ] {
        ended = ended.says(text);
    }
    assert_eq!(
        fleet.sh("sort ../board/attempts | xargs"),
        "edited needy needy tidy zipped\n"
    );

    fleet
        .worker("run -S a --transfer --extra-files delete ./job ::: zipped edited")
        .expect(0);
    assert_eq!(fleet.files_here(""), before);
}

#[test]
#[ignore = "needs sshd"]
fn a_host_that_lacks_the_directory_or_the_program_suggests_the_option() {
    let Some(fleet) = Fleet::new(&["a"]) else {
        return;
    };
    fleet.script("sub/job", "true");

    for (line, error) in [
        ("cd sub; worker run -S a ./job ::: x", "cannot enter"),
        ("worker run -S a sub/job ::: x", "cannot run `sub/job`"),
        ("worker run -S a 'sub/job {} | cat' ::: x", "`sub/job`"),
    ] {
        let ended = env::spawn(fleet.shell(line)).ended();
        ended.expect(69).says(error).says("--transfer");
    }
}

#[test]
#[ignore = "needs sshd"]
fn a_task_from_outside_the_list_gets_no_file() {
    let Some(fleet) = Fleet::new(&["a"]) else {
        return;
    };
    fleet.script(
        "job",
        r#"echo "$1" >> "$BOARD/attempts"
        [ "$1" = listed ] || exit 0
        echo "$TASK_ID $TASK_TIMESTAMP" > "$BOARD/identity"
        new_task secret
        until [ -e "$BOARD/go" ]; do sleep 0.05; done"#,
    );
    fleet.sh("echo private > secret");
    let program = fleet.files_here("")["job"];
    let name = &fleet.hosts.queue;
    let assert_refused = |event: Value| {
        assert!(
            event.to_string().contains("this task is not among them"),
            "{event}"
        );
    };

    let mut run = fleet.start(&format!(
        "run -q {name} -S a --transfer -j 2 --pass-url --log-format json ./job ::: listed"
    ));
    assert_refused(run.event_of("failed", "secret"));

    // This task also claims the position of the listed input.
    let identity = fleet.sh("cat ../board/identity");
    let (id, timestamp) = identity.trim().split_once(' ').unwrap();
    let properties = AmqpProperties::default()
        .with_message_id(id.to_owned())
        .with_timestamp(timestamp.parse().unwrap())
        .with_correlation_id("1".to_owned());
    Admin::new(env::shared(), "sender").publish_all(name, [("secret", properties)].into_iter());
    assert_refused(run.event_of("failed", "secret"));
    fleet.post("go");

    assert_eq!(traffic(&run.ended()), [program, 0]);
    assert_eq!(fleet.sh("cat ../board/attempts"), "listed\n");
}
