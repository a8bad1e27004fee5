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
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: npm run soak
        timeout-minutes: 330
      # A maintainer can download these results for a release.
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with:
          name: soak
          path: build/soak
      - if: ${{ !cancelled() && steps.cache.outcome == 'success' && steps.cache.outputs.cache-hit != 'true' }}
        uses: actions/cache/save@v4
        with:
          path: ${{ env.SKEP_TEST_CACHE }}
          key: ${{ steps.cache.outputs.cache-primary-key }}
