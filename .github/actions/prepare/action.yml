name: Prepare
description: Adds Node.js and the Go caches to a checkout in the golang container.

runs:
  using: composite
  steps:
    # The checkout belongs to the runner's user, and the container runs as root.
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
    - uses: actions/setup-node@v6
      with:
        node-version: 22
    - uses: actions/cache@v5
      with:
        path: |
          /go/pkg/mod
          ~/.cache/go-build
          ~/.cache/staticcheck
        key: ${{ github.job }}-${{ hashFiles('**/go.sum') }}
