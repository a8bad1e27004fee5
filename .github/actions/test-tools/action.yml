name: Test tools
description: Installs what the system tests need, except for the Debian packages of .ci/install.

runs:
  using: composite
  steps:
    # The system tests download the Node.js of the packages, and run on that.
    - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
      with:
        node-version: '24'
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with:
        go-version-file: examples/sdk/go/go.mod
        cache: false
    - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
