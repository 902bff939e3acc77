use super::*;
use proptest::prelude::*;
use std::collections::BTreeSet;

fn published(count: u64) -> InFlight<u64> {
    let mut outstanding = InFlight::default();
    for tag in 1..=count {
        assert_eq!(outstanding.push(tag), tag);
    }
    outstanding
}

fn settle(outstanding: &mut InFlight<u64>, tag: u64, multiple: bool) -> Vec<u64> {
    let mut settled = Vec::new();
    outstanding.settle(tag, multiple, |item| settled.push(item));
    settled
}

#[test]
fn single_confirms_settle_in_any_order() {
    let mut outstanding = published(3);
    assert_eq!(settle(&mut outstanding, 2, false), [2]);
    assert_eq!(settle(&mut outstanding, 3, false), [3]);
    assert_eq!(outstanding.len(), 1);
    assert_eq!(settle(&mut outstanding, 1, false), [1]);
    assert!(outstanding.is_empty());
    assert_eq!(outstanding.push(4), 4);
}

#[test]
fn multiple_skips_settled_tags() {
    let mut outstanding = published(5);
    assert_eq!(settle(&mut outstanding, 2, false), [2]);
    assert_eq!(settle(&mut outstanding, 4, true), [1, 3, 4]);
    assert_eq!(settle(&mut outstanding, 5, true), [5]);
    assert!(outstanding.is_empty());
}

#[test]
fn handles_repeated_unknown_and_zero_tags() {
    let mut outstanding = published(3);
    assert_eq!(settle(&mut outstanding, 1, false), [1]);
    assert!(settle(&mut outstanding, 1, false).is_empty());
    assert!(settle(&mut outstanding, 9, true).is_empty());
    assert!(settle(&mut outstanding, 0, false).is_empty());
    assert_eq!(settle(&mut outstanding, 0, true), [2, 3]);
    assert_eq!(outstanding.push(4), 4);
    assert_eq!(settle(&mut outstanding, 4, false), [4]);
}

#[test]
fn take_all_preserves_the_order() {
    let mut outstanding = published(4);
    settle(&mut outstanding, 2, false);
    assert!(outstanding.take_all().eq([1, 3, 4]));
    assert!(outstanding.is_empty());
}

#[derive(Clone, Debug)]
enum Step {
    Publish(u8),
    Confirm { tag: u64, multiple: bool },
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        (1_u8..20).prop_map(Step::Publish),
        (0_u64..60, any::<bool>()).prop_map(|(tag, multiple)| Step::Confirm { tag, multiple }),
    ]
}

/// For any sequence of confirms, `InFlight` settles the same tags as a plain set, each once.
#[test]
fn fuzz_in_flight_matches_a_set_of_tags() {
    wq_fuzz::check(&proptest::collection::vec(step(), 0..40), |steps| {
        let mut outstanding = InFlight::default();
        let mut open = BTreeSet::new();
        let mut next = 1_u64;
        for step in steps {
            match step {
                Step::Publish(count) => {
                    for _ in 0..count {
                        prop_assert_eq!(outstanding.push(next), next);
                        open.insert(next);
                        next += 1;
                    }
                }
                Step::Confirm { tag, multiple } => {
                    let covered: Vec<u64> = open
                        .iter()
                        .copied()
                        .filter(|&candidate| {
                            // An unassigned tag settles nothing, even with `multiple`.
                            candidate == tag
                                || multiple && (tag == 0 || candidate < tag && tag < next)
                        })
                        .collect();
                    prop_assert_eq!(&settle(&mut outstanding, tag, multiple), &covered);
                    for tag in covered {
                        open.remove(&tag);
                    }
                }
            }
            prop_assert_eq!(outstanding.len(), open.len());
        }
        prop_assert!(outstanding.take_all().eq(open));
        Ok(())
    });
}
