name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      seed:
        description: The seed of a soak to repeat, or 0 for a new one
        default: "0"

permissions:
  contents: read

jobs:
  soak:
    runs-on: ubuntu-latest
    timeout-minutes: 300
    container:
      image: golang:1.27-bookworm # See gate.yml.
      # Chromium needs more shared memory than the default, and make fault-network creates namespaces.
      options: --init --shm-size 1g --privileged
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: make soak DURATION=3h
        env:
          SEED: ${{ inputs.seed }}
      - if: failure()
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: soak-logs
          path: |
            /tmp/ringfort-soak-*
            /tmp/ringfort-sim

  vulnerabilities:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    container: golang:1.27-bookworm
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
      - uses: ./.github/actions/prepare
      - run: make vulncheck
