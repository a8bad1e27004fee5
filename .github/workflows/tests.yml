name: Tests

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: tests-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # The README's command, without root.
  quick:
    strategy:
      fail-fast: false
      matrix:
        node: ['20', 'lts/*']
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: ${{ matrix.node }}
          cache: npm
      - run: npm ci && npm test

  # Both tiers, lint and the generated files. The system tests use Docker and other packages of Debian 12.
  system:
    strategy:
      fail-fast: false
      matrix:
        node: ['20', 'lts/*']
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: buildpack-deps:bookworm
      # The tests start engines, which need privileges, cgroups, and a /tmp that is not an overlay.
      options: --privileged --cgroupns host --volume /tmp --volume /lib/modules:/lib/modules:ro
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: ${{ matrix.node }}
      - uses: actions/setup-go@v5
        with:
          go-version-file: examples/sdk/go/go.mod
          cache: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: apt-get update -q && apt-get install -y -q --no-install-recommends kmod python3-venv
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
