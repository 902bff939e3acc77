//! Runs the property tests of parsers: briefly in the test suite, and for minutes with
//! `scripts/fuzz`.

use proptest::strategy::Strategy;
use proptest::test_runner::{Config, RngSeed, TestCaseError, TestRunner};
use std::time::{Duration, Instant};

/// Cases per property in a normal test run. All properties together take a few seconds.
const CASES: u32 = 256;

/// Checks `test` against the same `CASES` values from `strategy` in every run, or against random
/// ones for `FUZZ_SECONDS` if that variable is set.
///
/// # Panics
/// If a case fails. That case is shrunk and printed.
pub fn check<S: Strategy>(strategy: &S, test: impl Fn(S::Value) -> Result<(), TestCaseError>) {
    let seconds = std::env::var("FUZZ_SECONDS").ok();
    let limit = seconds.and_then(|seconds| seconds.parse().ok());
    let limit = Duration::from_secs(limit.unwrap_or(0));
    let rng_seed = if limit.is_zero() {
        RngSeed::Fixed(1)
    } else {
        RngSeed::Random
    };
    let config = Config {
        cases: CASES,
        rng_seed,
        // Keep the source tree clean. Turn a failing case into a regular test instead.
        failure_persistence: None,
        ..Config::default()
    };
    let started = Instant::now();
    let mut cases = 0_u64;
    loop {
        // A runner stops after its configured cases, so each round needs a new one, with a new
        // seed.
        if let Err(error) = TestRunner::new(config.clone()).run(strategy, &test) {
            panic!("{error}");
        }
        cases += u64::from(CASES);
        if started.elapsed() >= limit {
            break;
        }
    }
    if !limit.is_zero() {
        let name = std::thread::current().name().unwrap_or("?").to_owned();
        let seconds = started.elapsed().as_secs();
        #[allow(clippy::print_stdout, reason = "the case count is the run's result")]
        {
            println!("fuzz: {name}: {cases} cases in {seconds} s");
        }
    }
}
