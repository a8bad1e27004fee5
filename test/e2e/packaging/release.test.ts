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
    clone.commit()
    clone.sh('git branch ready')
  })
  beforeEach(() => clone.sh('git reset --hard ready; git tag --force v1.2.3; rm -rf build/soak'))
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

  /** Commits a change, and returns what the script says of the long tests. */
  function checkAfter(script: string): string {
    clone.sh(script)
    clone.commit()
    const { code, output } = clone.release('v1.2.3')
    assert.equal(code, output.startsWith('All ') ? 0 : 1, output)
    return output
  }
  const change = (directory: string) => `mkdir -p ${directory}; echo "export {}" >${directory}/new.ts`

  test('refuses a long test that has not run, has failed, or has run on another branch', () => {
    assert.match(checkAfter(':'), /long\.soak\.test\.ts has not run yet$/m)
    clone.record('failed')
    assert.match(checkAfter(':'), /long\.soak\.test\.ts failed with seed 7$/m)
    clone.record('passed')
    assert.match(checkAfter('git reset --hard ready'), /not an ancestor of HEAD$/m)
  })

  test('asks only for the long tests of the areas that have changed', () => {
    clone.record('passed')
    const newVersion = `sed -i '3s/"version": ".*"/"version": "1.2.3"/' package-lock.json`
    assert.match(checkAfter(`${change('src/raft')}; ${newVersion}`), /^All 1 long tests have passed/)
    assert.match(
      checkAfter(change('src/features/backups')),
      /ran before src\/features\/backups\/new\.ts changed$/m,
    )
    clone.record('passed')
    assert.match(
      checkAfter('sed -i s/sha512-A/sha512-B/ package-lock.json'),
      /before package-lock\.json changed$/m,
    )
  })

  test('creates no draft without the packages of all architectures', () => {
    const { code, output } = clone.release('--draft', 'v1.2.3')
    assert.match(output, /lacks skep_1\.2\.3_amd64\.deb, .*arm64\.tar\.gz, skep$/m)
    assert.equal(code, 1)
    assert.equal(clone.sh('ls build'), 'bin\n')
  })
})
