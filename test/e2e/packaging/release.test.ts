import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { after, before, beforeEach, suite, test } from 'node:test'
import { needs } from '../../lib/needs.js'
import { condaProgram } from '../../lib/images/packages.js'
import { ReleaseClone } from './release-clone.js'

test('actionlint and shellcheck accept the workflows and their scripts', { skip: needs('conda') }, () => {
  const shellcheck = condaProgram('shellcheck', '0.11')
  const checks = [
    [condaProgram('actionlint', '1.7'), ['-shellcheck', shellcheck]],
    [shellcheck, ['.ci/run', '.ci/install']],
  ] as const
  for (const [program, args] of checks) {
    const { status, stdout, stderr } = spawnSync(program, args, { encoding: 'utf8' })
    assert.equal(status, 0, stdout + stderr)
  }
})

// `e2e/packaging/release.soak` builds the packages.
suite('the release script', () => {
  let clone: ReleaseClone
  before(() => {
    clone = new ReleaseClone(['.gitignore', 'package*.json', '*.mjs', 'test/lib/*.ts'])
    clone.record()
    clone.sh('git branch ready')
  })
  beforeEach(() => clone.sh('git reset --hard ready; git tag --force v1.2.3'))
  after(() => clone?.remove())

  function assertRefuses(reason: RegExp, tag = 'v1.2.3'): void {
    const { code, output } = clone.release('--build', '--draft', tag)
    assert.match(output, reason)
    assert.equal(code, 1)
    assert.doesNotMatch(output, /build\.mjs/)
    assert.equal(clone.sh('ls build'), 'bin\n')
  }

  test('refuses a tag of another version or commit, and uncommitted changes', () => {
    assertRefuses(/the tag is v1\.2\.4, but package\.json has the version 1\.2\.3/, 'v1.2.4')
    clone.sh('echo >>CHANGELOG.md')
    assertRefuses(/uncommitted changes/)
    clone.sh('git commit --all --message later')
    assertRefuses(/HEAD does not have the tag/)
  })

  test('refuses a version that the changelog calls unreleased', () => {
    clone.sh('sed -i s/2027-01-08/unreleased/ CHANGELOG.md')
    clone.commit()
    assertRefuses(/the first section of CHANGELOG\.md must be "1\.2\.3 \(YYYY-MM-DD\)"/)
  })

  test('refuses a red row', () => {
    clone.record({ result: 'failed' })
    assertRefuses(/^long\.soak\.test\.ts failed on \w+ with seed 7$/m)
  })

  test('refuses an old row', () => {
    clone.record({ date: '2020-01-01T00:00Z' })
    assertRefuses(/^long\.soak\.test\.ts last ran \d+ days ago$/m)
  })

  test('refuses a row of other code, and a missing row', () => {
    clone.sh('mkdir src; echo "export {}" >src/new.ts; : >test/new.soak.test.ts')
    clone.commit()
    assertRefuses(/^long\.soak\.test\.ts last ran on other code .*\nnew\.soak\.test\.ts has never run$/m)
  })

  test('refuses a row from before a change of the bundler, or of a helper of the tests', () => {
    for (const path of ['scripts/bundle.mjs', 'test/lib/runner/tiers.ts']) {
      clone.sh(`git reset --hard ready; echo // >>${path}`)
      clone.commit()
      assertRefuses(/^long\.soak\.test\.ts last ran on other code/m)
    }
  })

  test('accepts a green ledger, but creates no draft without the packages of all architectures', () => {
    const { code, output } = clone.release('--draft', 'v1.2.3')
    assert.match(output, /^All 1 long tests have passed[^]*lacks skep_1\.2\.3_amd64\.deb, .*arm64\.tar\.gz$/m)
    assert.equal(code, 1)
    assert.equal(clone.sh('ls build'), 'bin\n')
  })
})
