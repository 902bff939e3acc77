use crate::output_file::rules::{
    Decision, Facts, Fate, Found, Inputs, Loss, Origin, Remains, Skip, fate_of_attempt,
    fate_of_old_output, judge,
};
use wq_base::outdated::{Cause, OnChange};

/// Builds the facts that `words` name.
fn facts(words: &str) -> Facts {
    let has = |word| words.split(' ').any(|given| given == word);
    let choose = |word, found| has(word).then_some(found);

    let found = choose("file", Found::File)
        .or(choose("marker", Found::EmptyFile))
        .or(choose("empty", Found::EmptyDirectory))
        .or(choose("directory", Found::Directory));
    let inputs = [
        ("same", Inputs::Same),
        ("fewer", Inputs::Fewer),
        ("grown", Inputs::Grown),
        ("changed", Inputs::Changed),
    ];
    let inputs = inputs.into_iter().find(|(word, _)| has(word));

    let choices = [
        ("run", OnChange::Run),
        ("skip", OnChange::Skip),
        ("skip-all", OnChange::SkipAll),
    ];
    let choice = choices.into_iter().find(|(word, _)| has(word));

    Facts {
        found: found.unwrap_or(Found::Nothing),
        origin: inputs.map(|(_, inputs)| Origin {
            inputs,
            is_same_command: !has("other-command"),
            has_other_values: has("other-cell"),
            is_other_input: has("other-input"),
            is_source_gone: has("source-gone"),
            may_hold_later_work: has("later-work"),
            has_consumed: has("consumed"),
            is_intact: !has("edited"),
        }),
        is_older_than_input: has("older"),
        is_input: has("listed"),
        holds_input: has("holds-input"),
        is_forced: has("force"),
        on_change: choice.map(|(_, choice)| choice),
    }
}

#[test]
fn an_output_is_made_exactly_if_its_inputs_have_changed() {
    let up_to_date = Decision::Skip(Skip::UpToDate);
    let in_place = Decision::Skip(Skip::InPlace);
    let stale_directory = Decision::Skip(Skip::StaleDirectory);

    for (words, expected) in [
        ("", Decision::Make),
        ("force", Decision::Make),
        // With a stamp, the times decide nothing.
        ("file same", up_to_date),
        ("file same older", up_to_date),
        ("file fewer", up_to_date),
        ("file changed", Decision::Make),
        ("file changed other-command", Decision::Make),
        // Without a stamp, or after an edit or `touch`, the times decide.
        ("file changed edited", up_to_date),
        ("file same edited older", Decision::Make),
        ("file", up_to_date),
        ("file older", Decision::Make),
        // A directory is never replaced by itself.
        ("empty", Decision::Make),
        ("empty same", up_to_date),
        ("directory", up_to_date),
        ("directory older", stale_directory),
        // `--force` replaces everything but its own input.
        ("force file", Decision::Make),
        ("force file same", Decision::Make),
        ("force empty", Decision::Make),
        ("force directory same", Decision::Make),
        ("force file fewer", Decision::Make),
        ("force directory", Decision::Make),
        ("force directory same holds-input", Decision::Refuse),
        // A listed file that is its own output.
        ("listed file", in_place),
        ("listed file older", in_place),
        ("listed file force", in_place),
        ("listed empty", in_place),
        ("listed file same edited force", in_place),
        ("listed file same", up_to_date),
        ("listed file same force", Decision::Make),
        ("listed file fewer force", up_to_date),
        ("listed file fewer other-command", in_place),
    ] {
        assert_eq!(judge(facts(words)), expected, "{words}");
    }
}

#[test]
fn an_outdated_output_waits_for_a_decision() {
    let outdated = |cause| Decision::Skip(Skip::Outdated(cause));
    let accepted = Decision::Skip(Skip::Accepted);

    for (words, expected) in [
        ("file same other-command", outdated(Cause::Command)),
        ("file fewer other-cell", outdated(Cause::Cell)),
        ("file same other-command run", Decision::Make),
        ("file same other-command other-cell skip", accepted),
        ("file same run", Decision::Skip(Skip::UpToDate)),
        ("file same other-command edited", outdated(Cause::Command)),
        ("file grown edited", Decision::Skip(Skip::UpToDate)),
        // Accepting the command must not hide a changed file.
        ("file grown other-command skip", outdated(Cause::Growth)),
        ("file grown skip-all", accepted),
        ("directory changed skip", outdated(Cause::Directory)),
        ("directory changed skip-all", accepted),
        ("directory changed run", Decision::Make),
        ("directory changed run holds-input", Decision::Refuse),
        ("file changed skip-all", Decision::Make),
        (
            "file same other-input skip-all",
            outdated(Cause::OtherInput),
        ),
        ("file same other-input run", Decision::Make),
        (
            "listed file same other-input run",
            Decision::Skip(Skip::InPlace),
        ),
    ] {
        assert_eq!(judge(facts(words)), expected, "{words}");
    }
}

#[test]
fn an_old_output_is_set_aside_only_if_it_may_be_the_only_copy() {
    for (words, expected) in [
        ("file changed", Fate::Delete),
        ("file older", Fate::Delete),
        ("file changed consumed", Fate::SetAside),
        ("file changed edited", Fate::SetAside),
        ("file changed edited older", Fate::SetAside),
        ("marker changed consumed", Fate::Delete),
        ("file changed source-gone", Fate::SetAside),
        ("run file same other-command", Fate::Delete),
        ("run file fewer other-command", Fate::SetAside),
        ("run listed file same other-command", Fate::SetAside),
        ("run directory changed", Fate::Delete),
        ("run directory changed later-work", Fate::SetAside),
        ("force file changed source-gone", Fate::SetAside),
        ("force file", Fate::Delete),
        ("force file changed consumed", Fate::Delete),
        ("force file same edited", Fate::Delete),
        ("force file fewer", Fate::SetAside),
        ("force directory same", Fate::Delete),
        ("force directory", Fate::SetAside),
        ("force empty", Fate::Delete),
    ] {
        assert_eq!(fate_of_old_output(facts(words)), expected, "{words}");
    }
}

#[test]
fn an_attempt_is_deleted_only_if_it_can_be_made_again() {
    for (has_files, loss, expected) in [
        (true, Loss::Nothing, Fate::Delete),
        (true, Loss::Content, Fate::SetAside),
        (true, Loss::Name, Fate::SetAside),
        (false, Loss::Content, Fate::Delete),
        (false, Loss::Name, Fate::Delete),
    ] {
        let remains = Remains { has_files, loss };
        assert_eq!(fate_of_attempt(remains), expected, "{remains:?}");
    }
}
