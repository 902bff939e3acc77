//! The sequence of declare requests for given broker replies.

use super::*;
use crate::queues::{Declare, DefaultType};
use wq_base::refusal::explain;
use wq_base::{Fault, Reply};

fn refused(code: u16, text: &str) -> Result<(), Fault> {
    let text = text.to_owned();
    Err(explain(Reply { code, text }))
}

fn missing(queue: &str) -> Result<(), Fault> {
    refused(404, &format!("NOT_FOUND - no queue '{queue}' in vhost '/'"))
}

fn differs(argument: &str, current: &str) -> Result<(), Fault> {
    let text = format!(
        "PRECONDITION_FAILED - inequivalent arg '{argument}' for queue 'q' in vhost '/': \
         received none but current is the value '{current}' of type 'longstr'"
    );
    refused(406, &text)
}

fn work_queue(name: &str) -> WorkQueue {
    WorkQueue {
        name: name.parse().unwrap(),
        queue_type: None,
        default_type: DefaultType::Safe,
        max_priority: None,
        declare: Declare::Yes,
    }
}

fn request(
    to: &Destination,
    replies: Vec<Result<(), Fault>>,
) -> (String, Result<KnownQueue, Stop>) {
    request_on((3, 10), to, replies)
}

/// Runs the procedure against scripted replies. Returns the requests it made, and its result.
fn request_on(
    version: BrokerVersion,
    to: &Destination,
    replies: Vec<Result<(), Fault>>,
) -> (String, Result<KnownQueue, Stop>) {
    let work = work_queue("q");
    let mut replies = replies.into_iter();
    let mut requested = Vec::new();
    let ensured = to.ensure(
        &work,
        QueueType::Classic,
        Thoroughness::Thorough,
        version,
        &mut |request| {
            requested.push(match request.what {
                DeclareMode::Passive => "look",
                DeclareMode::Declare(_) => "declare",
                DeclareMode::Create(_) => "make",
            });
            replies.next().unwrap().map_err(Stop::Refused)
        },
    );
    assert!(replies.next().is_none());
    (requested.join(" "), ensured)
}

#[test]
fn a_work_queue_is_used_with_the_type_that_it_has() {
    let (requested, known) = request(&Destination::Work, vec![Ok(()), Ok(()), Ok(())]);
    assert_eq!(requested, "look declare declare");
    assert_eq!(known.unwrap().queue_type, Some(QueueType::Classic));

    let replies = vec![missing("q"), Ok(()), differs("x-queue-type", "quorum")];
    let (requested, known) = request(&Destination::Work, replies);
    assert_eq!(requested, "look make declare");
    let known = known.unwrap();
    assert!(known.may_be_unsynced);

    let replies = [
        Ok(()),
        differs("x-queue-type", "quorum"),
        differs("x-delivery-limit", "5"),
        Ok(()),
    ];
    let (requested, known) = request(&Destination::Work, replies.into());
    assert_eq!(requested, "look declare declare declare");
    let known = known.unwrap();
    assert_eq!(known.queue_type, Some(QueueType::Quorum));
    assert!(!known.allows_prefetching() && !known.may_be_unsynced);

    let (_, known) = request(
        &Destination::Work,
        vec![Ok(()), differs("durable", "false")],
    );
    assert!(known.is_err());
}

#[test]
fn dead_letters_go_to_any_existing_durable_queue() {
    let dead = Destination::Dead("q.dead".parse().unwrap());
    let replies = [
        Ok(()),
        differs("x-queue-type", "quorum"),
        differs("x-max-length", "5"),
        Ok(()),
    ];
    let (requested, known) = request(&dead, replies.into());
    assert_eq!(requested, "look declare declare look");
    assert!(known.is_ok());
    let (requested, known) = request(&dead, vec![missing("q.dead"), Ok(())]);
    assert_eq!(requested, "look make");
    assert!(!known.unwrap().may_be_unsynced);
    let (_, known) = request(&dead, vec![Ok(()), differs("durable", "false")]);
    assert!(known.is_err());
}

#[test]
fn a_value_that_is_cut_off_ends_the_search_with_an_unknown_type() {
    let cut_off = || {
        refused(
            406,
            "PRECONDITION_FAILED - inequivalent arg 'x-expires' for queue 'q...",
        )
    };
    let (_, known) = request(&Destination::Work, vec![Ok(()), cut_off(), cut_off()]);

    let known = known.unwrap();
    assert_eq!(known.queue_type, None);
    assert!(known.has_unknown_arguments && known.is_cut_off);
}

#[test]
fn a_placement_tag_hides_no_limit() {
    let tag = differs("x-member-placement-tag", "zone");
    let replies = vec![Ok(()), tag, differs("x-max-length", "5"), Ok(())];

    let known = request(&Destination::Work, replies).1.unwrap();
    assert_eq!(known.limit("x-max-length"), Some(5));
    assert!(!known.has_unknown_arguments);
}

#[test]
fn any_argument_but_the_type_rules_out_prefetching() {
    for (argument, value, is_allowed) in [
        ("x-queue-type", "quorum", true),
        ("x-dead-letter-exchange", "failed", false),
        ("x-delivery-limit", "-1", false),
        ("x-single-active-consumer", "true", false),
        ("x-max-priority", "5", false),
        ("x-new", "5", false),
    ] {
        let replies = vec![Ok(()), differs(argument, value), Ok(())];

        let (_, known) = request(&Destination::Work, replies);
        assert_eq!(
            known.unwrap().allows_prefetching(),
            is_allowed,
            "{argument}={value}"
        );
    }
}

#[test]
fn the_arguments_of_a_new_queue_depend_on_the_version_the_name_and_the_options() {
    const TIMEOUT: &str = "x-consumer-timeout";
    const LIMIT: &str = "x-delivery-limit";
    const TYPE: &str = "x-queue-type";

    let plain = work_queue("q");
    let tutorial = work_queue("task_queue");
    let job = plain.as_found(Some(QueueType::Classic));
    let mut ranked = plain.clone();
    ranked.max_priority = Some(5);
    let mut explicit = plain.clone();
    explicit.queue_type = Some(QueueType::Quorum);

    for (work, version, expected) in [
        (&plain, (3, 11), &[][..]),
        (&plain, (3, 12), &[TIMEOUT]),
        (&plain, (4, 0), &[TIMEOUT, LIMIT, TYPE]),
        (&plain, (4, 3), &[LIMIT, TYPE]),
        (&tutorial, (4, 2), &[TIMEOUT, TYPE]),
        (&tutorial, (4, 3), &[TYPE]),
        (&job, (4, 2), &[TIMEOUT]),
        (&job, (4, 3), &[]),
        (&ranked, (4, 3), &["x-max-priority"]),
        (&explicit, (4, 2), &[TYPE]),
    ] {
        let names: Vec<_> = work.creation_arguments(version).0.into_keys().collect();
        assert_eq!(names, expected, "{work:?} on {version:?}");
    }
}

#[test]
fn a_queue_with_our_defaults_is_ours_also_after_an_upgrade_that_compares_its_timeout() {
    let timeout = || differs("x-consumer-timeout", "31536000000");
    let quorum = || differs("x-queue-type", "quorum");
    let limit = differs("x-delivery-limit", "1000000000");
    let upgraded = vec![Ok(()), timeout(), quorum(), limit, timeout(), Ok(())];

    for replies in [vec![Ok(()), Ok(())], upgraded] {
        let known = request_on((4, 3), &Destination::Work, replies).1.unwrap();

        assert_eq!(known.queue_type, Some(QueueType::Quorum));
        assert!(known.allows_prefetching() && !known.may_limit_deliveries());
        assert!(!known.has_other_owner(&work_queue("q")));
        assert_eq!(known.loss_warning(&work_queue("q")), None);
    }
}

#[test]
fn a_refused_quorum_queue_is_not_replaced_by_a_classic_queue() {
    let refusal = refused(406, "PRECONDITION_FAILED - cannot declare queue 'q'");
    let (requested, known) = request_on((4, 3), &Destination::Work, vec![missing("q"), refusal]);
    assert_eq!(requested, "look make");
    assert!(known.is_err());
}
