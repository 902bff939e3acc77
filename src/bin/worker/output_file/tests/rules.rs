use crate::output_file::rules::{
    Decision, Disposal, Facts, Found, Inputs, Loss, Origin, Refusal, Remains, Skip, dispose, judge,
};

/// Builds the facts that `words` name.
fn facts(words: &str) -> Facts {
    let has = |word| words.split(' ').any(|given| given == word);
    let choose = |word, found| Some(found).filter(|_| has(word));

    let found = choose("file", Found::File)
        .or(choose("empty", Found::EmptyDirectory))
        .or(choose("directory", Found::Directory));
    let inputs = [
        ("same", Inputs::Same),
        ("fewer", Inputs::Fewer),
        ("changed", Inputs::Changed),
    ];
    let inputs = inputs.into_iter().find(|(word, _)| has(word));

    Facts {
        found: found.unwrap_or(Found::Nothing),
        origin: inputs.map(|(_, inputs)| Origin {
            inputs,
            is_same_command: !has("other-command"),
        }),
        is_older_than_input: has("older"),
        is_input: has("listed"),
        holds_input: has("holds-input"),
        is_forced: has("force"),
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
        (
            "file same other-command",
            Decision::Skip(Skip::OtherCommand),
        ),
        ("file changed other-command", Decision::Make),
        // Without a stamp, the times decide.
        ("file", up_to_date),
        ("file older", Decision::Make),
        // A directory is never replaced by itself.
        ("empty", Decision::Make),
        ("empty same", up_to_date),
        ("directory", up_to_date),
        ("directory older", stale_directory),
        ("directory changed", stale_directory),
        // `--force` replaces only what can be made again.
        ("force file", Decision::Make),
        ("force file same", Decision::Make),
        ("force empty", Decision::Make),
        ("force directory same", Decision::Make),
        ("force file fewer", Decision::Refuse(Refusal::InputGone)),
        (
            "force directory",
            Decision::Refuse(Refusal::UnstampedDirectory),
        ),
        (
            "force directory same holds-input",
            Decision::Refuse(Refusal::HoldsInput),
        ),
        // A listed file that is its own output.
        ("listed file", in_place),
        ("listed file older", in_place),
        ("listed file force", in_place),
        ("listed empty", in_place),
        ("listed file same", up_to_date),
        ("listed file same force", Decision::Make),
        ("listed file fewer force", up_to_date),
        ("listed file fewer other-command", in_place),
    ] {
        assert_eq!(judge(facts(words)), expected, "{words}");
    }
}

#[test]
fn only_what_can_be_made_again_is_deleted() {
    for (has_files, loss, is_output_complete, expected) in [
        (true, Loss::Nothing, false, Disposal::Delete),
        (true, Loss::Nothing, true, Disposal::Delete),
        (true, Loss::Content, false, Disposal::Keep),
        (true, Loss::Content, true, Disposal::Keep),
        (true, Loss::Name, false, Disposal::KeepAndBlock),
        (true, Loss::Name, true, Disposal::Keep),
        (false, Loss::Content, false, Disposal::Delete),
        (false, Loss::Name, false, Disposal::Delete),
        (false, Loss::Name, true, Disposal::Delete),
    ] {
        let remains = Remains {
            has_files,
            loss,
            is_output_complete,
        };
        assert_eq!(dispose(remains), expected, "{remains:?}");
    }
}
