//! The simulation's test entry points.

use crate::run::{Record, Report, run};
use crate::sabotage::Sabotage;
use crate::simulate::{Limits, OnFailure, Seeds, simulate};
use std::env;
use std::time::Duration;

/// The number of fixed seeds that every test run tries. `scripts/simulate` tries new ones.
const FIXED_SEEDS: u64 = 2000;

/// The number of runs within which every sabotage must be detected.
const MAX_SABOTAGE_RUNS: u64 = 4000;

fn limited(runs: u64) -> Limits {
    Limits {
        runs,
        time: Duration::MAX,
        on_failure: OnFailure::Stop,
    }
}

#[test]
fn regression_seeds_and_fixed_seeds_pass() {
    let seeds = Seeds::regressions_then(0);
    let all = simulate(&seeds, limited(seeds.regressions() + FIXED_SEEDS), None);
    all.expect_all_to_pass();
    assert_eq!(all.runs, seeds.regressions() + FIXED_SEEDS);
}

#[test]
fn runs_are_deterministic() {
    for seed in 0..20 {
        let [first, again] = [(); 2].map(|()| run(seed, None, Record::Yes));
        for (number, (one, other)) in first.trace.iter().zip(&again.trace).enumerate() {
            assert_eq!(one, other, "line {number} of the trace of seed {seed}");
        }
        assert_eq!(first.trace.len(), again.trace.len(), "seed {seed}");
    }
}

/// Where the search for `sabotage` begins. One that few schedules reveal would take a minute from 0.
fn first_seed(sabotage: Sabotage) -> u64 {
    match sabotage {
        Sabotage::BlocksAllOnNack => 3400,
        _ => 0,
    }
}

#[test]
fn every_sabotage_is_found() {
    for sabotage in Sabotage::ALL {
        let seeds = Seeds::from(first_seed(sabotage));
        let summary = simulate(&seeds, limited(MAX_SABOTAGE_RUNS), Some(sabotage));
        let name = sabotage.name();
        let seconds = summary.took.as_secs_f64();
        let Some(found) = summary.failed.first() else {
            panic!("{name} was not found in {} schedules", summary.runs);
        };
        println!("{name}: found after {seconds:.2} s by seed {}", found.seed);
    }
}

/// Checks that the rule whose message contains `rule` is the one that finds `sabotage`.
fn expect_found_by(sabotage: Sabotage, rule: &str) {
    let summary = simulate(&Seeds::from(0), limited(MAX_SABOTAGE_RUNS), Some(sabotage));
    let found = summary.failed.first().unwrap();
    let violations = &found.violations;
    let violation = violations.iter().find(|text| text.contains(rule));
    let violation = violation.unwrap_or_else(|| panic!("{violations:?}"));
    println!("{}: seed {}: {violation}", sabotage.name(), found.seed);
}

#[test]
fn a_turn_taken_while_loading_is_found() {
    expect_found_by(Sabotage::TakesTurnWhileLoading, "exceed the rate");
}

#[test]
fn consuming_before_the_pause_is_known_is_found() {
    expect_found_by(
        Sabotage::ConsumesBeforeReadingPause,
        "paused before it connected",
    );
}

#[test]
fn a_premature_finished_decision_is_found() {
    for sabotage in [
        Sabotage::FinishesWithoutSettling,
        Sabotage::TrustsSlowZeros,
        Sabotage::WatcherOverlooksPeers,
        Sabotage::IgnoresSenders,
        Sabotage::DeniesOutage,
    ] {
        expect_found_by(sabotage, "after the job was declared finished");
    }
}

#[test]
fn a_last_attempt_on_a_bad_host_is_found() {
    expect_found_by(Sabotage::RunsLastAttemptAnywhere, "good task");
}

/// The entry point of `scripts/simulate`.
#[test]
#[ignore = "run by scripts/simulate"]
fn simulation() {
    let runs = number("SIM_RUNS");
    let seed = number("SIM_SEED");
    let limits = Limits {
        runs: runs.unwrap_or(if seed.is_some() { 1 } else { u64::MAX }),
        time: match (runs, seed, number("SIM_SECONDS")) {
            (_, _, Some(seconds)) => Duration::from_secs(seconds),
            (None, None, None) => Duration::from_secs(10),
            _ => Duration::MAX,
        },
        on_failure: match env::var_os("SIM_ALL") {
            Some(_) => OnFailure::Continue,
            None => OnFailure::Stop,
        },
    };
    let seeds = seed.map_or_else(Seeds::regressions_then_new, Seeds::from);
    println!("{seeds}");
    let summary = simulate(&seeds, limits, sabotage());
    for failed in &summary.failed {
        println!("{}", failed.describe());
    }
    println!("{}", summary.describe());
    let failed: Vec<u64> = summary
        .failed
        .iter()
        .map(|failed: &Report| failed.seed)
        .collect();
    assert!(failed.is_empty(), "seeds that failed: {failed:?}");
}

fn number(name: &str) -> Option<u64> {
    let text = env::var(name).ok()?;
    let number = text.parse();
    Some(number.unwrap_or_else(|_| panic!("{name}: `{text}` is not a number")))
}

fn sabotage() -> Option<Sabotage> {
    let name = env::var("SIM_SABOTAGE").ok()?;
    let found = Sabotage::named(&name);
    Some(found.unwrap_or_else(|| {
        let names: Vec<String> = Sabotage::ALL.map(Sabotage::name).to_vec();
        panic!("no such sabotage: {name}; there are {}", names.join(", "))
    }))
}
