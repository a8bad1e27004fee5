// Runs tests: `node scripts/test.mjs [OPTIONS] [PATH-PART...]`. First compiles what has changed, without checking types.
// Without arguments, it runs the quick tier. A path part such as `unit/raft` picks files of any tier. The last line counts.
//   --system         runs the system tests
//   --soak           runs long tests, without a row in the ledger
//   --packaged-node  runs quick tests on the Node.js of the packages, as all other tests do
//   --build-only     only compiles and downloads what the runner needs
//   --out DIR        the folder for compiled files (default dist)
import { join, relative, resolve } from 'node:path'
import { run } from 'node:test'
import { spec } from 'node:test/reporters'
import { parseArgs } from 'node:util'
import { unverifiedNode } from '../packaging/node.mjs'
import { bundleChanged, compileChanged } from './compile.mjs'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    out: { type: 'string', default: 'dist' },
    system: { type: 'boolean' },
    soak: { type: 'boolean' },
    'packaged-node': { type: 'boolean' },
    'build-only': { type: 'boolean' },
  },
})
const { out } = values
const root = resolve(out, 'test')
await compileChanged(out)
const { readTestFiles, selectTests, tierOf } = await import(join(root, 'lib/tiers.js'))
const { isApart, runApart, sandboxObstacle } = await import(join(root, 'lib/sandbox.js'))
const { cacheFolder } = await import(join(root, 'lib/cache.js'))

const tier = values.soak ? 'soak' : values.system ? 'system' : positionals.length === 0 ? 'quick' : undefined
const all = readTestFiles()
// Failures name the compiled file, so accept that name too.
const parts = positionals.map((part) => part.replace(/\.js$/, '.ts'))
const selected = selectTests(all, tier, parts)
if (selected.length === 0) fail(`no test matches: ${positionals.join(' ')}`)

if (!isApart) {
  const isQuick =
    !values.soak && !values['packaged-node'] && selected.every((file) => tierOf(file) === 'quick')
  const obstacle = sandboxObstacle()
  // As root, a daemon outside the namespaces could change the machine's network.
  if (
    obstacle !== undefined &&
    !isQuick &&
    (tier === 'system' || values['packaged-node'] || process.getuid?.() === 0)
  )
    fail(`system tests run as root in their own namespaces, but that is not possible here: ${obstacle}`)
  await bundleChanged(out)
  if (tier === 'soak') process.env.SKEP_SIM_FACTOR ??= '10'
  if (!isQuick) process.env.SKEP_TEST_CACHE = cacheFolder()
  const namespaces = obstacle === undefined
  const runtime = namespaces && !isQuick ? unverifiedNode(cacheFolder()) : undefined
  if (values['build-only']) process.exit(0)
  const keep = [out, process.env.SKEP_TEST_CACHE, process.env.SKEP_HEAP_SNAPSHOTS].filter(Boolean)
  process.exit(await runApart(process.argv.slice(1), { namespaces, keep, runtime }))
}

const { withSourcePositions } = await import(resolve(out, 'src/env/stack-trace.js'))
const files = selected.map(({ path }) => join(root, path.replace(/\.ts$/, '.js')))

const counts = { passed: 0, failed: 0, skipped: 0 }
// Most of what takes long waits for processes, not for the processor. The timeout is each file's, and ends a hang.
// The rotation has a limit of its own, and a soak run by hand may take as long as its settings ask.
const timeout = tier === 'soak' ? Infinity : 900_000
const stream = run({ files, concurrency: 4, timeout })
const secondsByFile = new Map()
const skipsByReason = new Map()
const count = (kind) => (event) => {
  if (event.nesting === 0 && event.file !== undefined) {
    const seconds = (secondsByFile.get(event.file) ?? 0) + event.details.duration_ms / 1000
    secondsByFile.set(event.file, seconds)
  }
  if (event.skip !== undefined) skipsByReason.set(event.skip, (skipsByReason.get(event.skip) ?? 0) + 1)
  // Suites and files are counted by what they hold.
  if (event.details?.type === 'suite' || (event.nesting === 0 && files.includes(event.name))) {
    if (kind === 'failed' && event.details?.error?.failureType !== 'subtestsFailed') counts.failed++
    return
  }
  if (event.skip !== undefined || event.todo !== undefined) counts.skipped++
  else counts[kind]++
}
stream.on('test:pass', count('passed'))
stream.on('test:fail', count('failed'))
stream
  .compose(async function* (events) {
    // The reporter would list a known fault among the failures, with its stack.
    for await (const { type, data } of events) {
      if (type !== 'test:fail' || data.todo === undefined) yield { type, data }
      else {
        const details = { ...data.details, error: undefined }
        yield { type: 'test:pass', data: { ...data, details, skip: `known fault: ${data.todo}` } }
      }
    }
  })
  .compose(new spec())
  .compose(async function* (output) {
    for await (const text of output) yield withSourcePositions(String(text))
  })
  .pipe(process.stdout)
process.exitCode = await new Promise((resolve) => {
  stream.once('end', () => resolve(counts.failed === 0 && (counts.passed > 0 || tier !== 'soak') ? 0 : 1))
})
process.on('exit', () => {
  const slowest = [...secondsByFile].sort((a, b) => b[1] - a[1]).slice(0, 10)
  for (const [file, seconds] of slowest) console.log(`${seconds.toFixed(1)} s  ${relative(root, file)}`)
  for (const [reason, number] of skipsByReason) console.log(`Not run: ${number} tests or suites (${reason})`)
  if (positionals.length === 0 && tier !== 'soak') printOtherTiers()
  console.log(`Node.js ${process.versions.node}`)
  console.log(`${counts.passed} passed, ${counts.failed} failed, ${counts.skipped} skipped`)
})

function printOtherTiers() {
  const advice = {
    quick: 'files of unit tests, simulations and daemons. Run `npm test`.',
    system:
      'files of system tests, with Docker, Podman and real networks. Run `npm run test:system` as root.',
    soak: 'files of long tests. Run `npm run soak` as root.',
  }
  for (const [other, text] of Object.entries(advice)) {
    if (other !== tier) console.log(`Not run: ${all.filter((file) => tierOf(file) === other).length} ${text}`)
  }
}

function fail(message) {
  console.error(message)
  process.exit(1)
}
