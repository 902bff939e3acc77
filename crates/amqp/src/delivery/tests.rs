use super::*;

/// Returns each frame's tag and `multiple` flag.
fn acknowledge(
    unsettled: &mut BTreeMap<u64, u64>,
    tags: impl IntoIterator<Item = u64>,
) -> Vec<(u64, bool)> {
    let frames = coalesce_acks(unsettled, tags).into_iter();
    frames.map(|ack| (ack.delivery, ack.multiple)).collect()
}

fn delivered(tags: std::ops::RangeInclusive<u64>) -> BTreeMap<u64, u64> {
    tags.map(|tag| (tag, tag)).collect()
}

#[test]
fn never_acknowledges_unfinished_deliveries() {
    let mut unsettled = delivered(1..=6);
    assert_eq!(
        acknowledge(&mut unsettled, [6, 2, 1, 4]),
        [(2, true), (4, false), (6, false)]
    );
    assert_eq!(acknowledge(&mut unsettled, [5]), [(5, false)]);
    assert_eq!(acknowledge(&mut unsettled, [5, 9]), []);
    assert_eq!(acknowledge(&mut unsettled, [3]), [(3, false)]);
    // The tag in between is not outstanding, so one frame covers both.
    unsettled.extend([(7, 7), (9, 9)]);
    assert_eq!(acknowledge(&mut unsettled, [7, 9]), [(9, true)]);
}

/// Settles five deliveries in many orders, one or two at a time.
#[test]
fn each_delivery_is_acknowledged_exactly_once() {
    for seed in 0..3_000_usize {
        let mut unsettled = delivered(1..=5);
        let mut unfinished: Vec<u64> = (1..=5).collect();
        let mut acked: Vec<u64> = Vec::new();
        let mut choice = seed;
        while !unfinished.is_empty() {
            let mut batch = Vec::new();
            for _ in 0..=(choice % 2).min(unfinished.len() - 1) {
                batch.push(unfinished.remove(choice % unfinished.len()));
                choice = choice / 3 + 1;
            }
            for (last, multiple) in acknowledge(&mut unsettled, batch) {
                let unacked = (1..=last).filter(|tag| !acked.contains(tag));
                let covered: Vec<u64> = unacked.filter(|tag| multiple || *tag == last).collect();
                assert!(
                    covered.iter().all(|tag| !unfinished.contains(tag)),
                    "seed {seed}"
                );
                assert!(covered.contains(&last), "seed {seed}");
                acked.extend(covered);
            }
        }
        acked.sort_unstable();
        assert_eq!(acked, [1, 2, 3, 4, 5], "seed {seed}");
    }
}
