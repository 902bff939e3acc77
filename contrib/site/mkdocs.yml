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
      - docs/guide/first-job.md
      - docs/guide/several-machines.md
      - docs/guide/failures.md
      - docs/guide/morning-after.md
      - docs/guide/queues.md
      - docs/guide/from-parallel.md
  - Examples:
      - docs/recipes.md
      - docs/tutorial.md
  - Reference:
      - docs/concepts.md
      - docs/installation.md
      - docs/troubleshooting.md
      - docs/limits.md
      - Running:
          - docs/run.md
          - docs/resuming.md
          - docs/writing-commands.md
          - docs/output-files.md
          - docs/persistent-commands.md
          - docs/ssh.md
          - docs/transfer.md
          - docs/retries.md
          - docs/stopping-and-throttling.md
      - Sending:
          - docs/sending.md
          - docs/results.md
      - Managing:
          - docs/watching-and-controlling.md
          - docs/waiting.md
          - docs/history.md
      - Deploying:
          - docs/brokers.md
          - docs/tls.md
          - docs/permissions.md
          - docs/services.md
          - docs/monitoring.md
          - SECURITY.md
      - docs/cli.md
      - docs/events.md
      - docs/formats.md
      - docs/upgrading.md
      - docs/upgrading-from-0.1.md
      - CHANGELOG.md
  - Internals:
      - docs/architecture.md
      - CONTRIBUTING.md
      - docs/development.md
      - docs/benchmarks.md
