// The search takes a leading dash to exclude a word, so an option such as `--until-done` would find nothing.
document.addEventListener(
  "input",
  ({ target }) => {
    if (target.name !== "query") return;
    const query = target.value.replace(/(^|\s)-+/g, "$1");
    if (query !== target.value) target.value = query;
  },
  { capture: true },
);
