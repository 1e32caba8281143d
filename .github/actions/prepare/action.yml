name: Prepare
description: Adds Node.js and the Go caches to a checkout in the golang container.

runs:
  using: composite
  steps:
    # The checkout belongs to the runner's user, and the container runs as root.
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
    - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
      with:
        node-version: 26
    - id: go
      run: echo "version=$(go env GOVERSION)" >>"$GITHUB_OUTPUT"
      shell: bash
    - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
      with:
        path: |
          /go/pkg/mod
          ~/.cache/go-build
          ~/.cache/staticcheck
          ~/.cache/ringfort-releases
        # An entry is never updated, so each commit saves its own and starts from the latest one.
        key: ${{ github.job }}-${{ steps.go.outputs.version }}-${{ hashFiles('**/go.sum') }}-${{ github.sha }}
        restore-keys: ${{ github.job }}-${{ steps.go.outputs.version }}-${{ hashFiles('**/go.sum') }}-
