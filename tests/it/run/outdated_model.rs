//! Random calls, edits, touches and decisions, with the real commands. After exit code 0, each result must be what the current
//! line makes from the current input, unless it was accepted on request. Nothing else may run again or fail a call.

use crate::env::Shell;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use std::collections::BTreeMap;

const INPUTS: [&str; 3] = ["a", "b", "c"];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Mode {
    Files,
    Directories,
    Resume,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Edit(&'static str),
    Touch(&'static str),
    ChangeCommand,
    /// A call with the first `count` inputs, and with this value of `--changed` unless it is empty.
    Call {
        count: usize,
        choice: &'static str,
    },
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let choices = select(vec!["", "", "", "run", "skip", "skip-all"]);
    let step = prop_oneof![
        2 => select(&INPUTS[..]).prop_map(Step::Edit),
        1 => select(&INPUTS[..]).prop_map(Step::Touch),
        1 => Just(Step::ChangeCommand),
        5 => (1..=INPUTS.len(), choices).prop_map(|(count, choice)| Step::Call { count, choice }),
    ];
    proptest::collection::vec(step, 20)
}

/// The version of the command, and the content of an input.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Recipe {
    command: u32,
    content: u32,
}

#[derive(Clone, Copy)]
struct Done {
    made_with: Recipe,
    /// What the result counts as, which differs after it was accepted.
    counts_as: Recipe,
    is_touched: bool,
}

struct World {
    shell: Shell,
    mode: Mode,
    clock: u32,
    command: u32,
    contents: BTreeMap<&'static str, u32>,
    done: BTreeMap<&'static str, Done>,
}

impl World {
    fn new(mode: Mode) -> Self {
        let mut world = Self {
            shell: Shell::new(),
            mode,
            clock: 0,
            command: 0,
            contents: BTreeMap::new(),
            done: BTreeMap::new(),
        };
        for input in INPUTS {
            world.edit(input);
        }
        world
    }

    fn edit(&mut self, input: &'static str) {
        self.contents.insert(input, self.clock);
        self.shell.run(&format!("echo {} > {input}", self.clock));
        self.touch(input);
    }

    fn touch(&mut self, input: &'static str) {
        self.clock += 1;
        self.shell.run(&format!("touch -d @{} {input}", self.clock));
        self.done
            .entry(input)
            .and_modify(|done| done.is_touched = true);
    }

    fn recipe(&self, input: &str) -> Recipe {
        Recipe {
            command: self.command,
            content: self.contents[input],
        }
    }

    /// Applies a call to the model, and returns which inputs run and whether the call succeeds.
    fn predict(&mut self, inputs: &[&'static str], choice: &str) -> (Vec<&'static str>, bool) {
        // Under `--resume`, another command concerns the whole job.
        let has_other_command = self
            .done
            .values()
            .any(|done| done.counts_as.command != self.command);
        if self.mode == Mode::Resume && has_other_command {
            match choice {
                "" => return (Vec::new(), false),
                "run" => self.done.clear(),
                _ => self
                    .done
                    .values_mut()
                    .for_each(|done| done.counts_as.command = self.command),
            }
        }

        let mut ran = Vec::new();
        let mut succeeds = true;
        for &input in inputs {
            let now = self.recipe(input);
            let must_run = match self.done.get_mut(input) {
                None => true,
                Some(done) if self.mode == Mode::Files && done.is_touched => true,
                Some(done) if done.counts_as == now => false,
                Some(_) if choice == "run" => true,
                Some(done) => {
                    if choice == "skip-all"
                        || (choice == "skip" && done.counts_as.content == now.content)
                    {
                        done.counts_as = now;
                    } else {
                        succeeds = false;
                    }
                    false
                }
            };

            if must_run {
                let done = Done {
                    made_with: now,
                    counts_as: now,
                    is_touched: false,
                };
                self.done.insert(input, done);
                ran.push(input);
            }
        }
        (ran, succeeds)
    }

    fn call(&mut self, inputs: &[&'static str], choice: &str) {
        let (options, preparation, result) = match self.mode {
            Mode::Files => ("--output {}.out", "", "{out}"),
            Mode::Directories => ("--output {}.out", "mkdir {out};", "{out}/result"),
            Mode::Resume => ("--resume -q $TASK_QUEUE", "", "{}.out"),
        };
        let decision = if choice.is_empty() { "" } else { "--changed" };
        let line = format!(
            "worker run -k {options} {decision} {choice} '{preparation} echo {} $(cat {{}}) > {result}; echo {{}}' ::: {}",
            self.command,
            inputs.join(" ")
        );

        let (ran, succeeds) = self.predict(inputs, choice);
        let call = self.shell.run(&format!(
            "({line} 2> said) | xargs; (exit ${{PIPESTATUS[0]}})"
        ));
        assert_eq!(
            (call.stdout.trim(), call.code),
            (&*ran.join(" "), i32::from(!succeeds)),
            "{line}"
        );

        for (input, done) in self.done.clone() {
            let result = self
                .shell
                .run(&format!("find {input}.out -type f -exec cat {{}} +"));
            assert_eq!(
                result.stdout.trim(),
                format!("{} {}", done.made_with.command, done.made_with.content)
            );

            if call.code == 0 && inputs.contains(&input) {
                assert_eq!(done.counts_as, self.recipe(input));
            }
        }
    }
}

fn check(mode: Mode, steps: &[Step]) {
    let mut world = World::new(mode);
    for step in steps {
        match *step {
            Step::Edit(input) => world.edit(input),
            Step::Touch(input) => world.touch(input),
            Step::ChangeCommand => world.command += 1,
            Step::Call { count, choice } => world.call(&INPUTS[..count], choice),
        }
    }
    world.shell.delete_jobs();
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(153),
        failure_persistence: None,
        cases: 3,
        max_shrink_iters: 0,
        ..ProptestConfig::default()
    })]

    #[test]
    fn files_are_current_or_accepted(steps in steps()) {
        check(Mode::Files, &steps);
    }

    #[test]
    fn directories_are_current_or_accepted(steps in steps()) {
        check(Mode::Directories, &steps);
    }

    #[test]
    fn resumed_inputs_are_current_or_accepted(steps in steps()) {
        check(Mode::Resume, &steps);
    }
}
