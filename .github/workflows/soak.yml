name: Long tests

on:
  schedule:
    - cron: '17 1 * * *'
  workflow_dispatch:

permissions:
  contents: read

concurrency: soak

jobs:
  soak:
    runs-on: ubuntu-24.04
    # GitHub allows no more.
    timeout-minutes: 360
    container:
      image: buildpack-deps:bookworm
      # The tests start engines, which need privileges, cgroups, and a /tmp that is not an overlay.
      options: --privileged --cgroupns host --volume /tmp --volume /lib/modules:/lib/modules:ro
    env:
      SKEP_TEST_CACHE: /tmp/skep-cache
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/test-tools
      - run: .ci/install --soak
      - run: npm ci
      # Each week starts with an empty cache, so that the tests get Debian's newest packages.
      - id: week
        run: date +week=%G-%V >>"$GITHUB_OUTPUT"
      - id: cache
        uses: actions/cache/restore@v4
        with:
          path: ${{ env.SKEP_TEST_CACHE }}
          key: soak-${{ steps.week.outputs.week }}
      - run: npm run soak -- --minutes 300
        timeout-minutes: 315
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with:
          name: ledger
          path: |
            test/lib/soak/ledger.tsv
            docs/tested.md
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: build/soak
      - if: ${{ !cancelled() && steps.cache.outcome == 'success' && steps.cache.outputs.cache-hit != 'true' }}
        uses: actions/cache/save@v4
        with:
          path: ${{ env.SKEP_TEST_CACHE }}
          key: ${{ steps.cache.outputs.cache-primary-key }}

  # This is a separate job, so that the programs that the tests download cannot write to the repository.
  record:
    needs: soak
    # The ledger records failures, too.
    if: ${{ !cancelled() }}
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
        with:
          ref: ${{ github.sha }}
          fetch-depth: 0
      - uses: actions/download-artifact@v4
        with:
          name: ledger
          path: ${{ runner.temp }}/ledger
      - name: Commit the ledger
        run: |
          for file in test/lib/soak/ledger.tsv docs/tested.md; do cp "$RUNNER_TEMP/ledger/$file" "$file"; done
          if git diff --quiet; then exit 0; fi
          git config user.name 'github-actions[bot]'
          git config user.email '41898282+github-actions[bot]@users.noreply.github.com'
          git commit --all --message 'test: record the nightly run of the long tests'
          git pull --rebase origin "$GITHUB_REF"
          git push origin "HEAD:$GITHUB_REF"
