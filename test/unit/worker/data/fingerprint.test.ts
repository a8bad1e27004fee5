import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { contentLimits, fingerprintFiles, treeLimits } from '../../../../src/worker/data/fingerprint.js'

const skip = process.platform !== 'linux' && 'needs Linux'

/** Returns a volume with a small file, a large one and a link, beside a file of the host. */
function setUp(t: TestContext) {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'skep-fingerprint-')))
  t.after(() => rmSync(root, { recursive: true }))
  const volume = join(root, 'volume')
  const run = (script: string, cwd = volume) => execFileSync('sh', ['-ec', script], { cwd })
  run('mkdir -p volume/sub host; echo a >host/file', root)
  run(`echo one >sub/db; head -c ${contentLimits.bytesPerFile + 1} /dev/zero >large; ln -s ../host link`)
  run('touch -d 2020-01-01 sub/db large')
  const fingerprint = (path = volume, signal = new AbortController().signal) => fingerprintFiles(path, signal)
  return { volume, run, fingerprint }
}

for (const [name, script, isChange] of [
  ['new modes and owners', 'chmod -R g+w .; chown -R "$(id -u)" .', false],
  ['a small file that is written again with the same content', 'echo one >new; mv new sub/db', false],
  ['a file that comes and goes, and an empty directory', 'echo a >tmp; rm tmp; mkdir cache', false],
  ['the files of a SQLite database that was only opened', 'touch sub/db-wal; echo a >sub/db-shm', false],
  ['a process ID, an empty lock and a FIFO', 'echo 1 >app.pid; touch app.lock; mkfifo pipe', false],
  ['a file behind a link', 'echo b >link/file', false],
  ['a write-ahead log with content', 'echo a >sub/db-wal', true],
  ['an empty file', 'touch migrated', true],
  ['a deleted file', 'rm sub/db', true],
  ['a renamed directory', 'mv sub other', true],
  ['a link to somewhere else', 'ln -sfn /etc link', true],
  ['a name that is not UTF-8', `touch "$(printf 'a\\377')"`, true],
  ['a write into a large file', 'printf a | dd of=large conv=notrunc 2>&1', true],
  ['a small file with a forged time', 'echo two >sub/db; touch -d 2020-01-01 sub/db', true],
  ['a copy of a large file with a forged time', 'cp -p large new; mv new large', true],
] as const)
  test(`${isChange ? 'a change' : 'no change'}: ${name}`, { skip }, async (t) => {
    const { run, fingerprint } = setUp(t)
    const before = await fingerprint()
    run(script)
    assert.equal((await fingerprint()) !== before, isChange)
  })

test('a single file has a fingerprint too', { skip }, async (t) => {
  const { volume, run, fingerprint } = setUp(t)
  const before = await fingerprint(join(volume, 'sub/db'))
  run('echo two >sub/db')
  assert.notEqual(await fingerprint(join(volume, 'sub/db')), before)
})

test(
  'there is no fingerprint through a link, after an abort, or of too deep or large a tree',
  { skip },
  async (t) => {
    const { volume, run, fingerprint } = setUp(t)
    await assert.rejects(fingerprint(join(volume, 'link')), /replaced by a link/)
    await assert.rejects(fingerprint(volume, AbortSignal.abort()), { name: 'AbortError' })
    run(`mkdir -p ${'a/'.repeat(treeLimits.depth + 1)}`)
    await assert.rejects(fingerprint(), /nested too deeply/)
    run(`seq ${treeLimits.entries} | xargs touch`)
    await assert.rejects(fingerprint(), /too many files/)
  },
)
