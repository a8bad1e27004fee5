// Runs the tests: `node scripts/test.mjs [--out DIR] [--soak] [PATH-PART...]`. Compiles first what has changed, without
// checking types.
// Without arguments all of them; a path part such as `unit/raft` picks files. `--soak` plays those that have more seeds
// or a long form, in full length. The last line counts.
import { readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { run } from 'node:test'
import { spec } from 'node:test/reporters'
import { bundleChanged, compileChanged } from './compile.mjs'

const args = process.argv.slice(2)
const outAt = args.indexOf('--out')
const out = outAt === -1 ? 'dist' : args.splice(outAt, 2)[1]
const soakAt = args.indexOf('--soak')
if (soakAt !== -1) {
  args.splice(soakAt, 1)
  process.env.SKEP_SIM_FACTOR ??= '25'
}
const root = join(process.cwd(), out, 'test')
// Long tests of what shorter ones show in part. They also run when they are asked for by name.
const soakOnly = '.soak.test.js'
const files = (await compileChanged(out))
  .map((file) => join(process.cwd(), file))
  .filter((file) => args.length === 0 || args.some((part) => relative(root, file).includes(part)))
  .filter((file) =>
    soakAt === -1
      ? !file.endsWith(soakOnly) || args.length > 0
      : file.endsWith(soakOnly) || /\/(seeds|docker-versions|fuzz)\.js/.test(readFileSync(file, 'utf8')),
  )
  .sort((a, b) => (a < b ? -1 : 1))
if (files.length === 0) {
  console.error(`no test matches: ${args.join(' ')}`)
  process.exit(1)
}

await bundleChanged(out)
const { withSourcePositions } = await import(join(process.cwd(), out, 'src/env/stack-trace.js'))

const counts = { passed: 0, failed: 0, skipped: 0 }
// Most of what takes long waits for processes, not for the processor. The timeout is each file's, and ends a hang.
const timeout = 600_000 * Number(process.env.SKEP_SIM_FACTOR ?? 1)
const stream = run({ files, concurrency: 4, timeout })
const secondsByFile = new Map()
const count = (kind) => (event) => {
  if (event.nesting === 0 && event.file !== undefined) {
    const seconds = (secondsByFile.get(event.file) ?? 0) + event.details.duration_ms / 1000
    secondsByFile.set(event.file, seconds)
  }
  // Suites and files are counted by what they hold.
  if (event.details?.type === 'suite' || (event.nesting === 0 && files.includes(event.name))) {
    if (kind === 'failed' && event.details?.error?.failureType !== 'subtestsFailed') counts.failed++
    return
  }
  if (event.skip !== undefined) counts.skipped++
  else counts[kind]++
}
stream.on('test:pass', count('passed'))
stream.on('test:fail', count('failed'))
stream
  .compose(new spec())
  .compose(async function* (output) {
    for await (const text of output) yield withSourcePositions(String(text))
  })
  .pipe(process.stdout)
process.exitCode = await new Promise((resolve) => {
  stream.once('end', () => resolve(counts.failed === 0 ? 0 : 1))
})
process.on('exit', () => {
  const slowest = [...secondsByFile].sort((a, b) => b[1] - a[1]).slice(0, 10)
  for (const [file, seconds] of slowest) console.log(`${seconds.toFixed(1)} s  ${relative(root, file)}`)
  console.log(`${counts.passed} passed, ${counts.failed} failed, ${counts.skipped} skipped`)
})
