# The manual's site. Build it with scripts/site, which links the pages into docs_dir.
site_name: work-queue
site_description: The work queue for the shell
docs_dir: ../../target/site-source
site_dir: ../../target/site
strict: true

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  # The reader's own fonts: the site loads nothing from other hosts.
  font: false
  features: [content.code.copy, navigation.footer, navigation.sections, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: teal
      toggle: { icon: material/weather-night, name: Switch to dark colours }
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: teal
      toggle: { icon: material/weather-sunny, name: Switch to light colours }
extra_css: [site.css]
extra_javascript: [site.js]

hooks: [hooks.py]

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc: { permalink: true }


nav:
  - Overview: README.md
  - Guide:
      - docs/guide/installation.md
      - docs/guide/tutorial.md
      - docs/guide/first-job.md
      - docs/guide/failures.md
      - docs/guide/several-machines.md
      - docs/guide/queues.md
      - docs/guide/from-parallel.md
  - Reference:
      - docs/reference/jobs.md
      - docs/reference/commands.md
      - docs/reference/output-files.md
      - docs/reference/hosts.md
      - docs/reference/retries.md
      - docs/reference/watching.md
      - docs/reference/sending.md
      - docs/reference/brokers.md
      - docs/reference/application-queue.md
      - docs/reference/deploying.md
      - docs/reference/recipes.md
      - docs/reference/troubleshooting.md
      - docs/reference/limits.md
  - Appendices:
      - docs/cli.md
      - docs/events.md
      - docs/formats.md
      - docs/permissions.md
      - docs/benchmarks.md
      - CHANGELOG.md
      - SECURITY.md
  - Internals:
      - docs/internals/architecture.md
      - CONTRIBUTING.md
      - docs/internals/development.md
