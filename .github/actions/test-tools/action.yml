name: Test tools
description: Installs what the system tests need, except for the Debian packages of .ci/install.

runs:
  using: composite
  steps:
    # The system tests download the Node.js of the packages, and run on that.
    - uses: actions/setup-node@v4
      with:
        node-version: '24'
    - uses: actions/setup-go@v5
      with:
        go-version-file: examples/sdk/go/go.mod
        cache: false
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
