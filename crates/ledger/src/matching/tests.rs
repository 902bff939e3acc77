use super::*;
use crate::{Entry, Order, Step, format};
use proptest::collection::vec;
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::io::Cursor;
use wq_base::outcome::Ending;

/// One call of the long form. Each byte of its list is an input.
#[derive(Clone, Debug)]
struct Call {
    list: Vec<u8>,
    /// Chooses which waiting task ends next, and how.
    choices: Vec<u8>,
    /// The call is killed at this step.
    steps: usize,
    /// A power cut then loses so many digests.
    lost_digests: usize,
    compacts: bool,
}

/// What outlasts a call, and what the commands have seen.
#[derive(Default)]
struct Job {
    digests: Vec<Digest>,
    journal: Vec<u8>,
    /// The input at each position, as long as the job has its digest.
    inputs: BTreeMap<u64, u8>,
    /// The positions whose success is recorded.
    successes: Vec<u64>,
    printed: Vec<u64>,
}

fn records(bodies: &[&str]) -> VecDeque<ListRecord> {
    let record = |body: &&str| ListRecord::new(0, body.as_bytes().to_vec(), b"");
    bodies.iter().map(record).collect()
}

fn count(inputs: impl Iterator<Item = u8>, input: u8) -> usize {
    inputs.filter(|other| *other == input).count()
}

impl Job {
    fn restore(&self) -> Ledger {
        let mut ledger = Ledger::new(Order::OfList);
        format::replay(&mut Cursor::new(&self.journal), |it, _| ledger.apply(it)).unwrap();
        ledger
    }

    fn write(&mut self, entry: &Entry) {
        self.journal
            .extend(format::line(entry, format::Size::default()).bytes());
        if matches!(entry, Entry::Held(..)) {
            self.journal.extend(format::END_OF_OUTPUT);
        }
    }

    fn append(&mut self, entry: &Entry, ledger: &mut Ledger) {
        self.write(entry);
        ledger.apply(entry);
        while let Some((position, ending)) = ledger.next_due() {
            self.printed.push(position);
            self.write(&Entry::settled(position, ending));
            ledger.apply(&Entry::settled(position, ending));
        }
    }

    fn successes_of(&self, input: u8) -> usize {
        let inputs = self
            .successes
            .iter()
            .filter_map(|position| self.inputs.get(position));
        count(inputs.copied(), input)
    }

    /// Returns whether the call exits with 0.
    fn call(&mut self, call: &Call) -> bool {
        let mut ledger = self.restore();
        let mut matcher = Matcher::new(self.digests.iter().copied(), Grouping::None, &ledger);
        let before = usize::try_from(matcher.inputs()).unwrap();
        self.digests.resize(before, LOST);
        self.printed.clear();
        self.append(&Entry::NewList(matcher.inputs()), &mut ledger);
        let mut list = call.list.iter();
        let mut queue = Vec::new();
        let mut order = Vec::new();
        for choice in call.choices.iter().cycle().take(call.steps) {
            if let Some(input) = (queue.is_empty() || choice % 2 == 0)
                .then(|| list.next())
                .flatten()
            {
                let mut records = records(&[&input.to_string()]);
                matcher
                    .assign(&mut records, &mut |_, _| Success::Stands)
                    .unwrap();
                self.digests.extend(matcher.take_new());
                for ListRecord { number, .. } in records {
                    assert_eq!(self.inputs.entry(number).or_insert(*input), input);
                    if !ledger.has_succeeded(number) {
                        queue.push(number);
                    }
                    order.push(number);
                    self.append(&Entry::Listed(number..number + 1), &mut ledger);
                }
            } else if !queue.is_empty() {
                let position = queue.remove(usize::from(choice / 16) % queue.len());
                let input = self.inputs[&position];
                let wanted = count(call.list.iter().copied(), input);
                assert!(self.successes_of(input) < wanted, "{input} ran again");
                self.end(position, *choice, &mut ledger);
            }
        }
        assert_eq!(
            self.printed,
            order[..self.printed.len()],
            "the order of the list"
        );
        if list.len() == 0 {
            ledger.set_length(matcher.inputs());
            assert_eq!(ledger.is_complete(), queue.is_empty());
        }
        if call.compacts {
            let totals = self.restore().totals();
            self.journal.clear();
            ledger.entries().for_each(|entry| self.write(&entry));
            assert_eq!(self.restore().totals(), totals);
        }
        let kept = before.max(self.digests.len().saturating_sub(call.lost_digests));
        self.digests.truncate(kept);
        let inputs = ledger.totals().inputs;
        let has_succeeded = ledger.is_complete() && inputs.dead + inputs.discarded == 0;
        for input in call.list.iter().filter(|_| has_succeeded) {
            let wanted = count(call.list.iter().copied(), *input);
            assert!(
                self.successes_of(*input) >= wanted,
                "{input} has not succeeded"
            );
        }
        self.inputs.retain(|position, _| *position <= kept as u64);
        has_succeeded
    }

    fn end(&mut self, position: u64, choice: u8, ledger: &mut Ledger) {
        let ending = match choice % 16 {
            13 => Ending::Discarded,
            15 => Ending::Dead,
            _ => Ending::Done,
        };
        self.successes
            .extend(ending.is_success().then_some(position));
        let entry = match ledger.step(position) {
            Step::Discard => panic!("{position} has ended twice"),
            Step::Hold => Entry::Held(position, Some(ending)),
            Step::Print => {
                self.printed.push(position);
                Entry::settled(position, ending)
            }
        };
        self.append(&entry, ledger);
    }
}

#[test]
fn fuzz_lists_and_crashes() {
    let losses = prop_oneof![4 => Just(0), 1 => 0..4_usize];
    let call = (
        vec(0..8_u8, 1..12),
        vec(any::<u8>(), 1..20),
        0..40_usize,
        losses,
        any::<bool>(),
    );
    let call = call.prop_map(|(list, choices, steps, lost_digests, compacts)| Call {
        list,
        choices,
        steps,
        lost_digests,
        compacts,
    });
    wq_fuzz::check(&vec(call, 1..8), |calls| {
        let mut job = Job::default();
        for call in &calls {
            job.call(call);
        }
        let undisturbed = Call {
            choices: vec![0],
            steps: 100,
            ..calls[0].clone()
        };
        prop_assert!(job.call(&undisturbed));
        Ok(())
    });
}

/// The groups of `later` that are left, after a list of the `earlier` ones whose first has succeeded.
fn regrouped(earlier: &[&str], later: &[&str]) -> Result<Vec<(u64, String)>, Mismatch> {
    let mut first = Matcher::default();
    let mut ledger = Ledger::new(Order::AsFinished);
    first.assign(&mut records(earlier), &mut |_, _| Success::Stands)?;
    ledger.apply(&Entry::settled(1, Ending::Done));
    let mut matcher = Matcher::new(first.take_new().into_iter(), Grouping::Stdin(2), &ledger);
    let mut left = records(later);
    matcher.assign(&mut left, &mut |_, _| Success::Stands)?;
    matcher.check_end()?;
    let text = |record: ListRecord| (record.number, String::from_utf8(record.body).unwrap());
    Ok(left.into_iter().map(text).collect())
}

#[test]
fn groups_keep_their_lines_however_the_list_is_cut() {
    let left = regrouped(&["a\n", "b\nc\n", "d\n"], &["a\nb\n", "c\nd\n", "e\nf\n"]);
    let expected = [(2, "b\nc\n"), (3, "d\n"), (4, "e\nf\n")];
    assert_eq!(
        left.unwrap(),
        expected.map(|(at, body)| (at, body.to_owned()))
    );
    let grown = regrouped(&["a\0"], &["a\0b\0"]);
    assert_eq!(grown.unwrap(), [(2, "b\0".to_owned())]);
}

#[test]
fn a_list_with_other_groups_is_refused() {
    let earlier = ["a\nb\n", "c\nd\n"];
    assert_eq!(regrouped(&earlier, &["x\na\n", "b\nc\n"]), Err(Mismatch(1)));
    assert_eq!(regrouped(&earlier, &["a\nb\n", "c\n"]), Err(Mismatch(2)));
    assert_eq!(regrouped(&earlier, &["a\nb\n"]), Ok(Vec::new()));
}
