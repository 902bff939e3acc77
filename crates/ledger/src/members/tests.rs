use super::*;
use crate::{Entry, Order};
use wq_base::outcome::Ending;

/// Each word of `job` is a group with a letter per input, in upper case if the group has succeeded.
fn members_and_ledger(job: &str) -> (Vec<Member>, Ledger) {
    let mut members = Vec::new();
    let mut ledger = Ledger::new(Order::AsFinished);
    for (group, letters) in (1..).zip(job.split(' ')) {
        members.extend(letters.bytes().map(|letter| Member {
            digest: digest(letter),
            group,
        }));
        if letters.starts_with(char::is_uppercase) {
            ledger.apply(&Entry::settled(group.into(), Ending::Done));
        }
    }
    (members, ledger)
}

fn digest(letter: u8) -> Digest {
    [letter.to_ascii_lowercase(); 16]
}

/// Returns the inputs of `list` that must run, and the overruled entries of the job at index `own`.
fn left_to_run(jobs: &[&str], own: usize, list: &str) -> (String, Vec<u32>) {
    let mut builder = MembershipsBuilder::default();
    for (index, job) in jobs.iter().enumerate() {
        let (members, ledger) = members_and_ledger(job);
        if index == own {
            builder.add_own(&members, &ledger);
        } else {
            builder.add_other(&members, &ledger);
        }
    }

    let mut memberships = builder.finish();
    let left = list
        .bytes()
        .filter(|letter| !memberships.claim(&digest(*letter)).is_success());
    (left.map(char::from).collect(), memberships.take_overruled())
}

#[test]
fn an_input_is_done_as_often_as_the_latest_job_with_it_has_done_it() {
    for (jobs, own, list, left, overruled) in [
        (&["AB cd EF"][..], 0, "fxdcba", "xdc", &[][..]),
        (&["ax yb CX"], 0, "axybcx", "axyb", &[]),
        (&["AA aa"], 0, "aaaaa", "aaa", &[]),
        (&["bc", "AB CD"], 0, "abcd", "bc", &[]),
        (&["bc", "AB CD"], 1, "abcd", "bc", &[1, 2]),
        (&["BC", "AB cd"], 1, "abbcd", "bd", &[2]),
    ] {
        assert_eq!(
            left_to_run(jobs, own, list),
            (left.to_owned(), overruled.to_vec()),
            "{jobs:?} {own}"
        );
    }
}

#[test]
fn the_file_forgets_revoked_inputs_and_groups_that_were_never_sent() {
    let directory = tempfile::tempdir().unwrap();
    let (mut members, _) = members_and_ledger("AB cd e");
    MemberFile::open(directory.path(), 0)
        .unwrap()
        .append(&members)
        .unwrap();

    let mut file = MemberFile::open(directory.path(), 2).unwrap();
    file.revoke(&[1]).unwrap();

    members.pop();
    members[1].group = Member::REVOKED;
    assert_eq!(MemberFile::read(directory.path()).unwrap(), members);
}
