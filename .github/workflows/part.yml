# Runs one part of .ci/run for another workflow.
name: Part
on:
  workflow_call:
    inputs:
      part:
        type: string
        required: true

permissions:
  contents: read

jobs:
  run:
    name: ${{ inputs.part }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      PART: ${{ inputs.part }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - if: inputs.part == 'broker-and-hosts'
        run: |
          "$CONDA/bin/conda" create -q -y -p "$RUNNER_TEMP/micromamba" --override-channels -c conda-forge micromamba
          sudo ln -s "$RUNNER_TEMP/micromamba/bin/micromamba" /usr/local/bin/
      # Other RabbitMQ series, namespaces and simulated power cuts need root.
      - run: sudo env "PATH=$PATH" "HOME=$HOME" .ci/run "$PART"
      - if: ${{ !success() && endsWith(inputs.part, 'soak') }}
        run: sudo tar -czf soak.tar.gz target/soak
      - if: ${{ !success() && endsWith(inputs.part, 'soak') }}
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: ${{ inputs.part }}
          path: soak.tar.gz
