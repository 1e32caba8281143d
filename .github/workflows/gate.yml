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
    timeout-minutes: 60 # This allows for empty caches.
    container:
      image: golang:1.27-bookworm # The tests install Debian's packages.
      options: --init # Nodes outlive the kvctl that started them, and must be reaped.
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          fetch-depth: 0 # The upgrade tests build earlier releases.
      - uses: ./.github/actions/prepare
      - run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: failed-scenarios
          path: /tmp/ringfort-sim
          if-no-files-found: ignore
