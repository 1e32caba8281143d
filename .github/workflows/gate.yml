name: Gate

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: gate-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    container:
      image: golang:1.26-bookworm # The tests install Debian's packages.
      options: --init # Nodes outlive the kvctl that started them, and must be reaped.
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # The upgrade tests build earlier releases.
      - uses: ./.github/actions/prepare
      - run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: failed-scenarios
          path: /tmp/ringfort-sim
          if-no-files-found: ignore
