//! Compares the catalogue with the manual's tables.

use super::*;
use std::io::Write as _;
use std::process::{Command, Stdio};

const FORMATS: &str = include_str!("../../../../../docs/formats.md");
const PERMISSIONS: &str = include_str!("../../../../../docs/permissions.md");

/// One example of each object, with its full name for the work queue `work`.
fn examples(work: &str) -> Vec<(Auxiliary<'static>, String)> {
    let results = Auxiliary::Results("NAME");
    let state = Auxiliary::ResultsState.name(results.name(work));
    let others = [
        Auxiliary::Delay(Duration::from_secs(1)),
        Auxiliary::Requests(0),
        Auxiliary::SyncExchange,
        results,
    ];
    let children = Auxiliary::SINGLETONS.into_iter().chain(others);
    let mut all: Vec<_> = children.map(|object| (object, object.name(work))).collect();
    all.push((Auxiliary::ResultsLock, Auxiliary::ResultsLock.name(&state)));
    all.push((Auxiliary::ResultsState, state));
    all
}

/// The cells of the first table below `heading`, without its head and without backticks.
fn table(page: &str, heading: &str) -> Vec<Vec<String>> {
    let (_, section) = page.split_once(heading).unwrap();
    let lines = section.lines().skip_while(|line| !line.starts_with('|'));
    let rows = lines.take_while(|line| line.starts_with('|')).skip(2);
    let cells = |row: &str| {
        let row = row.replace("\\|", "\0").replace('`', "");
        let cells = row.split('|').skip(1);
        cells.map(|cell| cell.trim().replace('\0', "|")).collect()
    };
    rows.map(cells).collect()
}

#[test]
fn the_manual_lists_each_object_with_its_type_and_lifetime() {
    let row = |(object, name): (Auxiliary, String)| {
        let name = name.replace("1000", "MILLISECONDS");
        let object_type = match object.object_type() {
            ObjectType::Queue(queue_type) => queue_type.name(),
            ObjectType::LikeWorkQueue => "as QUEUE",
            ObjectType::Stream => "stream",
            ObjectType::Exchange => "exchange",
        };
        let lifetime = match object.lifetime() {
            Lifetime::Permanent => "until deleted",
            Lifetime::Expiring => "expires",
            Lifetime::AutoDelete | Lifetime::Temporary => "while in use",
        };
        [&name.replace(&"0".repeat(16), "ID"), object_type, lifetime].join(", ")
    };
    let mut expected: Vec<_> = examples("QUEUE").into_iter().map(row).collect();
    let rows = table(FORMATS, "## Auxiliary queues");
    let mut listed: Vec<_> = rows.iter().map(|cells| cells[..3].join(", ")).collect();
    expected.sort();
    listed.sort();
    assert_eq!(listed, expected);
}

fn matches(pattern: &str, name: &str) -> bool {
    let mut grep = Command::new("grep");
    let grep = grep.args(["-qE", pattern]).stdin(Stdio::piped());
    let mut grep = grep.spawn().unwrap();
    writeln!(grep.stdin.take().unwrap(), "{name}").unwrap();
    grep.wait().unwrap().success()
}

#[test]
fn the_manual_grants_each_permission_to_some_command() {
    let rows = table(PERMISSIONS, "## What each command needs");
    for (object, name) in examples("Q") {
        for permission in object.permissions() {
            let patterns = rows.iter().map(|cells| &cells[1 + *permission as usize]);
            // A pattern for all auxiliary objects would prove nothing.
            let mut patterns =
                patterns.filter(|cell| !["", r"^Q(\..*)?$"].contains(&cell.as_str()));
            // The manual explains this optional permission below the table.
            let is_optional = object == Auxiliary::SyncExchange;
            assert!(
                is_optional || patterns.any(|pattern| matches(pattern, &name)),
                "no row grants {permission:?} on {name}"
            );
        }
    }
}

#[test]
fn the_manual_states_the_longest_queue_name_that_can_be_steered() {
    let longest = crate::task::SHORT_STRING_MAX - Auxiliary::Requests(0).name("").len();
    let page = include_str!("../../../../../docs/reference/watching.md");
    assert!(page.contains(&format!("a queue name over {longest} bytes")));
}

#[test]
fn only_the_exact_name_of_a_delay_queue_has_a_delay() {
    let delay = |queue| Auxiliary::delay_of(queue, "q");
    assert_eq!(delay("q.delay.1500"), Some(Duration::from_millis(1500)));
    for other in ["q", "q.delay.", "q.delay.x", "q.results.7", "r.delay.7"] {
        assert_eq!(delay(other), None, "{other}");
    }
}
