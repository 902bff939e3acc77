use super::*;
use crate::{Entry, Order};
use wq_base::outcome::Ending;

fn inputs(letters: &str) -> Vec<Vec<u8>> {
    let letters = letters.bytes();
    letters.map(|it| vec![it.to_ascii_lowercase()]).collect()
}

fn digests(letters: &str) -> Vec<Digest> {
    inputs(letters).iter().map(|it| digest_of(it)).collect()
}

/// Each word of a job is a group with a letter per input, in upper case if the group has succeeded. `-` is an `x` that has
/// left its group. The job at index `own` is resumed.
fn earlier_groups(jobs: &[&str], own: usize) -> EarlierGroups {
    let mut builder = EarlierGroupsBuilder::default();
    for (index, job) in jobs.iter().enumerate() {
        let (mut members, mut bodies) = (Vec::new(), Vec::new());
        let mut ledger = Ledger::new(Order::AsFinished);

        for (position, letters) in (1..).zip(job.split(' ')) {
            let original = letters.replace('-', "x");
            bodies.push(digest_of(&join_group(&inputs(&original))));
            for (letter, digest) in letters.chars().zip(digests(&original)) {
                let group = match letter {
                    '-' => Member::REVOKED,
                    _ => position,
                };
                members.push(Member { digest, group });
            }
            if letters.contains(char::is_uppercase) {
                ledger.apply(&Entry::settled(position.into(), Ending::Done));
            }
        }

        builder.add(StoredGroups {
            members: &members,
            digests: &bodies,
            ledger: &ledger,
            is_own: index == own,
            may_be_torn: false,
            lacks_cuts: false,
        });
    }
    builder.finish()
}

/// Describes what each group of `list` begins with.
fn claims(earlier: &mut EarlierGroups, list: &str) -> String {
    let describe = |letters| match earlier.claim(&inputs(letters), Fit::OneCommand, |_| true) {
        Some((length, Found::Done(own))) => format!("done{}:{length}", own.position),
        Some((length, Found::Unfinished(own))) => format!("open{}:{length}", own.position),
        Some((length, Found::Inherited)) => format!("other:{length}"),
        Some((_, Found::New)) | None => "new".to_owned(),
    };
    let described: Vec<_> = list.split(' ').map(describe).collect();
    described.join(" ")
}

#[test]
fn only_the_same_group_or_a_successful_start_is_recognized() {
    for (job, list, expected) in [
        ("AB cd", "cd ba ab ab", "open2:2 new done1:2 new"),
        ("AB A", "ab ac", "done1:2 done2:1"),
        ("ab A", "ab a", "open1:2 done2:1"),
        ("ab AB", "ab ab", "done2:2 open1:2"),
        ("a", "ab a", "new open1:1"),
        ("-BC", "xbc bcd bc", "new new new"),
        ("AB-", "abx abd ab", "new new new"),
    ] {
        let mut earlier = earlier_groups(&[job], 0);
        assert_eq!(claims(&mut earlier, list), expected, "{job}");
    }
}

#[test]
fn the_latest_job_with_a_group_decides() {
    for (jobs, own, expected, overruled) in [
        (["ab", "AB CD"], 0, "open1:2 other:2", &[][..]),
        (["ab", "AB CD"], 1, "new done2:2", &[0, 1]),
        (["AB CD", "AB cd"], 1, "done1:2 other:2", &[2, 3]),
        (["bc", "AB CD"], 0, "other:2 other:2", &[]),
    ] {
        let mut earlier = earlier_groups(&jobs, own);
        assert_eq!(claims(&mut earlier, "ab cd"), expected, "{jobs:?}");
        assert_eq!(earlier.take_overruled(), overruled, "{jobs:?}");
    }
}

#[test]
fn a_success_is_a_stray_until_the_list_has_its_group() {
    let mut earlier = earlier_groups(&["AZ BZ cz", "CD AZ"], 0);
    let with_strays = |earlier: &mut EarlierGroups| -> String {
        let has_stray = |letter: &char| earlier.strays.has(&digest_of(&[*letter as u8]));
        "abcdez".chars().filter(has_stray).collect()
    };
    assert_eq!(with_strays(&mut earlier), "abdz");
    assert_eq!(earlier.strays.coverage(&digests("zaz")), Coverage::Complete);

    claims(&mut earlier, "bz");
    assert_eq!(with_strays(&mut earlier), "adz");
    assert_eq!(earlier.strays.coverage(&digests("zaz")), Coverage::Partial);

    assert_eq!(earlier.strays.take(&digest_of(b"z"), usize::MAX), [1]);
    assert_eq!(with_strays(&mut earlier), "ad");
}
