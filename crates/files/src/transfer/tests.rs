//! The user's end against hosts that do not keep to the rules.

use super::error::TransferError;
use super::link::{Channel, Stream};
use super::messages::{CommandReport, Reply, Request, Success, Verdict};
use super::tree::{Entry, Header, Piece, Source, receive_files};
use super::{HostFiles, OtherHosts, OutputUse, Server, TransferSettings};
use crate::output_file::{AttemptEnd, ExtraFiles, OutputSettings};
use crate::transfer::job::{JobList, ListedInput, Listing};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{fs, io, thread};
use tempfile::TempDir;
use wq_base::output::{Color, LogFormat, Report, Verbosity};
use wq_fuzz::check;
use wq_template::{OutputTemplate, Syntax};

/// A job whose list has the inputs `a.in` and `taken.in`, of which only the first owns its output, and a mock host.
struct Rig {
    directory: TempDir,
    server: Arc<Server>,
    files: HostFiles,
    host: Arc<Channel>,
    has_lease: Arc<AtomicBool>,
}

struct TwoInputs;

impl JobList for TwoInputs {
    fn look_up(&self, input: ListedInput<'_>) -> io::Result<Listing> {
        Ok(match (input.position, input.body) {
            (1, b"a.in") => Listing::Listed,
            (2, b"taken.in") => Listing::WithoutClaim,
            _ => Listing::Unknown,
        })
    }
}

impl Rig {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("secret"), "secret").unwrap();
        fs::write(directory.path().join("a.in"), "input").unwrap();

        let template = format!("{}/{{.}}.out", directory.path().display());
        let template = OutputTemplate::new(template.as_bytes(), Syntax::Standard);
        let mut output = OutputSettings::new(template, &[]);
        output.extra_files = Some(ExtraFiles::Keep);
        output.works_on_copies = true;
        let settings = TransferSettings {
            syntax: Syntax::Standard,
            extra_files: output.extra_files,
            output: Some(output),
            program: None,
            base_files: Vec::new(),
            companions: vec![OutputTemplate::new(b"{.}-index", Syntax::Standard)],
            output_use: OutputUse::Placeholder,
            command: Vec::new(),
        };

        let server = Server::new(
            settings,
            directory.path().to_owned(),
            Box::new(TwoInputs),
            OtherHosts::Listed(1),
            Report::new(LogFormat::Text, Verbosity::Quiet, Color::Never, Vec::new()),
        );
        Self::connected(directory, server.unwrap())
    }

    fn connected(directory: TempDir, server: Arc<Server>) -> Self {
        let has_lease = Arc::new(AtomicBool::new(true));
        let lease = Arc::clone(&has_lease);
        let (files, to_host) = server.connect("host", move || lease.load(Ordering::SeqCst));
        let (host, to_user) = Channel::new(Arc::default());

        // Each thread ends with the channel whose packets it carries.
        let weak_host = Arc::downgrade(&host);
        thread::spawn(move || {
            for packet in to_host {
                drop(weak_host.upgrade().map(|host| host.receive(packet)));
            }
        });
        let user = files.clone();
        thread::spawn(move || to_user.iter().for_each(|packet| user.receive(packet)));

        Self {
            directory,
            server,
            files,
            host,
            has_lease,
        }
    }

    fn begin_request(&self, position: u64) -> Stream {
        let mut stream = Stream::new(self.host.open().unwrap(), Arc::new(|| false));
        stream
            .send(&Request::Run {
                position,
                room: u64::MAX,
            })
            .unwrap();
        stream
    }

    fn ask(&self, position: u64, body: &str) -> (Stream, Reply) {
        let mut stream = self.begin_request(position);
        stream.send_block(body.as_bytes()).unwrap();
        stream.send_block(&[]).unwrap();
        stream.flush().unwrap();

        let reply = stream.receive().unwrap();
        (stream, reply)
    }

    /// Runs the first input, and returns these `entries` as its output.
    fn give_back(&self, entries: &[Entry]) -> Stream {
        let (mut stream, reply) = self.ask(1, "a.in");
        assert!(matches!(reply, Reply::Run(_)), "{reply:?}");
        let scratch = tempfile::tempdir().unwrap();
        receive_files(&mut stream, scratch.path(), Source::User).unwrap();

        // The user's end may close the stream at any entry.
        let _ = send_entries(&mut stream, entries);
        stream
    }

    /// Ends the session, and lists what is in the user's directory afterwards.
    fn names(&self) -> Vec<String> {
        self.files.close();
        self.server.wait();

        let entries = fs::read_dir(self.directory.path()).unwrap();
        let mut names: Vec<_> = entries
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.directory.path().join(name)).unwrap()
    }
}

fn send_entries(stream: &mut Stream, entries: &[Entry]) -> Result<(), TransferError> {
    stream.send(&CommandReport::Succeeded(Success::default()))?;
    for entry in entries {
        stream.send(entry)?;
        if matches!(entry, Entry::File(_)) {
            stream.send(&Piece::Data(0))?;
            stream.send_block(b"forged")?;
            stream.send_block(&[])?;
            stream.send(&Piece::End(6))?;
        }
    }

    stream.send(&Entry::End)?;
    stream.flush()
}

fn header(name: &str, mode: u32) -> Header {
    Header {
        name: name.into(),
        mode,
        modified: 0,
    }
}

fn file(name: &str) -> Entry {
    Entry::File(header(name, 0o644))
}

fn directory(name: &str) -> Entry {
    Entry::Directory(header(name, 0o755))
}

fn link(name: &str, target: &str) -> Entry {
    Entry::Link {
        name: name.into(),
        target: target.into(),
    }
}

#[test]
fn an_honest_host_makes_the_output_and_its_extra_files() {
    let rig = Rig::new();
    let tree = [
        directory("a.out"),
        file("x"),
        link("y", "x"),
        Entry::End,
        file("a.log"),
    ];

    assert_eq!(
        rig.give_back(&tree).receive(),
        Ok(Verdict::Ended(AttemptEnd::Created))
    );
    assert_eq!(rig.names(), ["a.in", "a.log", "a.out", "secret"]);
    assert_eq!(rig.read("a.out/y"), "forged");
}

#[test]
fn an_output_that_this_call_has_made_counts_as_done_if_its_input_comes_again() {
    let rig = Rig::new();
    let verdict = rig.give_back(&[file("a.out")]).receive();

    assert_eq!(verdict, Ok(Verdict::Ended(AttemptEnd::Created)));
    assert_eq!(rig.ask(1, "a.in").1, Reply::Done);
}

#[test]
fn a_second_copy_of_an_input_is_turned_away_while_a_host_has_the_first() {
    let rig = Rig::new();
    let first = rig.ask(1, "a.in");
    assert_eq!(rig.ask(1, "a.in").1, Reply::Elsewhere);

    drop(first);
    assert!((0..30).any(|_| matches!(rig.ask(1, "a.in").1, Reply::Run(_))));
}

#[test]
fn a_success_counts_as_unreported_once_its_session_has_ended() {
    let first = Rig::new();
    let second = Rig::connected(tempfile::tempdir().unwrap(), Arc::clone(&first.server));
    first
        .give_back(&[file("a.out")])
        .receive::<Verdict>()
        .unwrap();
    assert_eq!(second.ask(1, "a.in").1, Reply::Elsewhere);

    first.files.close();
    assert_eq!(second.ask(1, "a.in").1, Reply::Done);
}

#[test]
fn a_claim_lapses_with_its_lease_and_does_not_come_back_with_it() {
    let first = Rig::new();
    let second = Rig::connected(tempfile::tempdir().unwrap(), Arc::clone(&first.server));
    let (mut lapsed, _) = first.ask(1, "a.in");
    receive_files(&mut lapsed, second.directory.path(), Source::User).unwrap();
    assert_eq!(second.ask(1, "a.in").1, Reply::Elsewhere);

    first.has_lease.store(false, Ordering::SeqCst);
    let (_running, reply) = second.ask(1, "a.in");
    assert!(matches!(reply, Reply::Run(_)), "{reply:?}");

    first.has_lease.store(true, Ordering::SeqCst);
    send_entries(&mut lapsed, &[file("a.out")]).unwrap();
    assert_eq!(lapsed.receive::<Verdict>(), Err(TransferError::Closed));
    assert_eq!(first.ask(1, "a.in").1, Reply::Elsewhere);

    second.files.close();
    assert_eq!(first.names(), ["a.in", "secret"]);
}

#[test]
fn no_input_waits_for_the_report_of_a_host_without_a_lease() {
    let first = Rig::new();
    let second = Rig::connected(tempfile::tempdir().unwrap(), Arc::clone(&first.server));
    first
        .give_back(&[file("a.out")])
        .receive::<Verdict>()
        .unwrap();

    first.has_lease.store(false, Ordering::SeqCst);
    assert_eq!(second.ask(1, "a.in").1, Reply::Done);
}

#[test]
fn a_host_that_asks_for_another_file_gets_nothing() {
    let rig = Rig::new();
    for (position, body) in [(1, "secret"), (0, "secret"), (2, "a.in"), (2, "taken.in")] {
        let (mut stream, reply) = rig.ask(position, body);

        assert!(matches!(reply, Reply::Impossible(_)), "{body}: {reply:?}");
        assert_eq!(stream.receive_block(), Err(TransferError::Closed));
    }
    assert_eq!(rig.server.counts().sent, 0);
}

#[test]
fn a_host_gets_only_the_companions_of_a_listed_input() {
    let rig = Rig::new();
    for name in ["a-index", "secret-index", "taken-index"] {
        fs::write(rig.directory.path().join(name), name).unwrap();
    }

    for (position, body) in [(1, "secret.in"), (1, "a-index"), (2, "taken.in")] {
        let (_, reply) = rig.ask(position, body);
        assert!(matches!(reply, Reply::Impossible(_)), "{body}: {reply:?}");
    }
    assert_eq!(rig.server.counts().sent, 0);

    let (mut stream, _) = rig.ask(1, "a.in");
    let scratch = tempfile::tempdir().unwrap();
    let names = receive_files(&mut stream, scratch.path(), Source::User);
    assert_eq!(names, Ok(vec!["a-index".into()]));
}

#[test]
fn unfinished_requests_share_one_limit_which_spares_ordinary_requests() {
    let rig = Rig::new();
    let send = |stream: &mut Stream, mebibytes| {
        (0..mebibytes * 16).try_for_each(|_| stream.send_block(&vec![0; 1 << 16]))
    };

    let mut first = rig.begin_request(1);
    assert_eq!(send(&mut first, 60), Ok(()));

    let mut second = rig.begin_request(1);
    assert_eq!(send(&mut second, 60), Err(TransferError::Closed));
    assert!(matches!(second.receive(), Ok(Reply::Failed(_))));
    assert!(matches!(rig.ask(1, "a.in").1, Reply::Run(_)));
}

#[test]
fn a_host_that_returns_other_names_changes_nothing() {
    let inside = |entries: Vec<Entry>| {
        let mut tree = vec![directory("a.out")];
        tree.extend(entries);
        tree.push(Entry::End);
        tree
    };
    for tree in [
        vec![file("a.out"), file("secret")],
        vec![file("a.out"), file("a.in")],
        vec![file("a.out"), file("a/../../../secret")],
        vec![file("../../secret")],
        vec![file("/tmp/a.out")],
        vec![Entry::File(header("a.out", 0o4755))],
        vec![link("a.out", "secret")],
        inside(vec![file("..")]),
        inside(vec![file("../a.x")]),
        inside(vec![link("x", "../secret")]),
        inside(vec![link("x", "/etc/passwd")]),
        inside(vec![link("x", "."), link("y", "x/..")]),
        inside(vec![link("x", "y"), file("x")]),
    ] {
        let rig = Rig::new();

        let end = rig.give_back(&tree).receive();
        assert!(
            matches!(end, Ok(Verdict::Ended(AttemptEnd::Failed { .. }))),
            "{tree:?}: {end:?}"
        );
        assert_eq!(rig.names(), ["a.in", "secret"], "{tree:?}");
        assert_eq!([rig.read("a.in"), rig.read("secret")], ["input", "secret"]);
    }
}

#[test]
fn only_a_session_with_a_lease_commits() {
    for gets_lease_back in [false, true] {
        let rig = Rig::new();
        rig.has_lease.store(false, Ordering::SeqCst);
        let mut stream = rig.give_back(&[file("a.out")]);

        let deadline = Instant::now() + Duration::from_secs(60);
        while rig.server.counts().received == 0 {
            assert!(Instant::now() < deadline, "the output has not arrived");
            thread::yield_now();
        }
        if gets_lease_back {
            rig.has_lease.store(true, Ordering::SeqCst);
            assert_eq!(stream.receive(), Ok(Verdict::Ended(AttemptEnd::Created)));
        }

        let expected = if gets_lease_back { 3 } else { 2 };
        assert_eq!(rig.names().len(), expected);
    }
}

/// Returns the real path of all that can be reached from `path`, also through links.
fn reachable(path: &Path, found: &mut Vec<PathBuf>) {
    let Ok(real) = path.canonicalize() else {
        return;
    };
    if !found.contains(&real) {
        found.push(real);
        for entry in fs::read_dir(path).into_iter().flatten() {
            reachable(&entry.unwrap().path(), found);
        }
    }
}

#[test]
fn fuzz_returned_trees_reach_nothing_beyond_the_output() {
    let names = &[
        "a.out",
        "a.out",
        "x",
        "y",
        "secret",
        "a.in",
        "..",
        ".",
        "",
        "x/y",
        "/",
        "x/..",
        "../x",
        "../secret",
        "\0",
    ][..];
    let entries = vec((0..5, select(names), select(names)), 0..6);

    check(&entries, |entries| {
        let mut tree = vec![directory("a.out")];
        tree.extend(entries.into_iter().map(|(kind, name, target)| match kind {
            0 => file(name),
            1 => directory(name),
            2 => Entry::End,
            _ => link(name, target),
        }));
        tree.extend((0..7).map(|_| Entry::End));

        let rig = Rig::new();
        let _ = rig.give_back(&tree).receive::<Verdict>();
        let mut names = rig.names();
        names.retain(|name| name != "a.out");
        prop_assert_eq!(names, ["a.in", "secret"]);
        prop_assert_eq!([rig.read("a.in"), rig.read("secret")], ["input", "secret"]);

        let output = rig.directory.path().canonicalize().unwrap().join("a.out");
        let mut found = Vec::new();
        reachable(&output, &mut found);
        prop_assert!(
            found.iter().all(|path| path.starts_with(&output)),
            "{found:?}"
        );
        Ok(())
    });
}
