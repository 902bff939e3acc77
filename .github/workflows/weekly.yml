# The checks that take too long, or download too much, for every change.
name: Weekly
on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  parts:
    strategy:
      fail-fast: false
      matrix:
        part: [outages, broker-and-hosts, site]
    uses: ./.github/workflows/part.yml # zizmor: ignore[self-repository] actionlint knows only this form
    with:
      part: ${{ matrix.part }}
