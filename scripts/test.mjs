// Runs tests: `node scripts/test.mjs [OPTIONS] [PATH-PART...]`. First compiles what has changed, without checking types.
// Without arguments, it runs the quick tier. A path part such as `unit/raft` picks files of any tier. The last line counts.
//   --system         runs the system tests
//   --soak           runs long tests, without the time limit of `npm run soak`
//   --packaged-node  runs quick tests on the Node.js of the packages, as all other tests do
//   --name PATTERN   runs only the tests whose names match
//   --build-only     only compiles and downloads what the runner needs
//   --out DIR        the directory for compiled files (default dist)
import { execFileSync } from 'node:child_process'
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative, resolve } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { spec } from 'node:test/reporters'
import { parseArgs } from 'node:util'
import { nodeForGate, unverifiedNode } from '../packaging/node.mjs'
import { bundleChanged, compileChanged } from './compile.mjs'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    out: { type: 'string', default: 'dist' },
    system: { type: 'boolean' },
    soak: { type: 'boolean' },
    'packaged-node': { type: 'boolean' },
    name: { type: 'string' },
    'build-only': { type: 'boolean' },
  },
})
const { out } = values
const root = resolve(out, 'test')
// This script runs twice: first it compiles, and then `runApart` starts it again to run the tests.
if (process.env.SKEP_TEST_SANDBOX === undefined) await compileChanged(out)
const { isUnitOrSimulation, readTestFiles, selectTests, tierOf, usesPrograms } = await import(
  join(root, 'lib/runner/tiers.js')
)
const { isApart, runApart, sandboxObstacle } = await import(join(root, 'lib/runner/sandbox.js'))
const { cacheDirectory } = await import(join(root, 'lib/runner/cache.js'))

const tier = values.soak ? 'soak' : values.system ? 'system' : positionals.length === 0 ? 'quick' : undefined
const all = readTestFiles()
// Failures name the compiled file, so accept that name too.
const parts = positionals.map((part) => part.replace(/\.js$/, '.ts'))
const selected = selectTests(all, tier, parts)
const misspelt = parts.find((part) => selectTests(all, undefined, [part]).length === 0)
if (misspelt !== undefined) fail(`no test matches: ${misspelt}`)
if (selected.length === 0) fail(`no test matches: ${positionals.join(' ')}`)

if (!isApart) {
  const isQuick =
    !values.soak &&
    !values['packaged-node'] &&
    selected.every((file) => tierOf(file) === 'quick' || isUnitOrSimulation(file))
  const obstacle = sandboxObstacle()
  // As root, a daemon outside the namespaces could change the machine's network.
  if (
    obstacle !== undefined &&
    !isQuick &&
    (tier === 'system' || values['packaged-node'] || process.getuid?.() === 0)
  )
    fail(`system tests run as root in their own namespaces, but that is not possible here: ${obstacle}`)
  if (selected.some(usesPrograms)) await bundleChanged(out)
  if (tier === 'soak') process.env.SKEP_SIM_FACTOR ??= '10'
  if (!isQuick) process.env.SKEP_TEST_CACHE = cacheDirectory()
  const namespaces = obstacle === undefined
  // Long tests measure speed and build packages, so they need the optimized SQLite.
  const findNode = selected.some((file) => tierOf(file) === 'soak') ? unverifiedNode : nodeForGate
  const runtime = namespaces && !isQuick ? findNode(cacheDirectory()) : undefined
  const programs = isQuick ? {} : await pinnedPrograms()
  if (values['build-only']) process.exit(0)
  const keep = [out, process.env.SKEP_TEST_CACHE].filter(Boolean)
  process.exit(await runApart(process.argv.slice(1), { namespaces, keep, runtime, programs }))
}

if (tier === 'system') await useCompileCache()

const { withSourcePositions } = await import(resolve(out, 'src/env/stack-trace.js'))
const { runFiles } = await import(join(root, 'lib/runner/run-files.js'))
const { Progress } = await import(join(root, 'lib/runner/progress.js'))
const { hasIdleProcessor } = await import(join(root, 'lib/runner/pool.js'))
const { inBatches } = await import(join(root, 'lib/runner/batches.js'))
// In a batch, a pattern would also match the names of the files.
const batches =
  values.name === undefined
    ? inBatches(selected)
    : selected.map(({ path }) => ({ name: path, paths: [path] }))

const counts = { passed: 0, failed: 0, skipped: 0, 'known fault': 0 }
const secondsByFile = new Map()
const skipsByReason = new Map()
// `npm run soak` has a limit of its own, and a long test that runs by hand may take as long as its settings ask.
const limitMs = tier === 'soak' ? undefined : 1_200_000
const write = (text) => process.stdout.write(withSourcePositions(String(text)))
// A log gets each test's name, and so does a person who runs one file.
const progress = process.stdout.isTTY && selected.length > 1 ? new Progress(batches, write) : undefined
const redraw = setInterval(() => progress?.draw(process.uptime(), process.stdout.columns || 80), 250)
// Each further file needs up to a gigabyte of memory.
const pool = { least: 3, most: 8, hasSpareTime: hasIdleProcessor }
await pipeline(
  runFiles(batches, { root, pool, limitMs, name: values.name, observer: progress }),
  async function* (events) {
    for await (const event of events) {
      if (event.type === 'test:pass' || event.type === 'test:fail') count(event)
      if (progress === undefined) yield event
    }
  },
  new spec(),
  async function (output) {
    for await (const text of output) write(text)
  },
)
clearInterval(redraw)
progress?.erase()
process.exitCode = counts.failed === 0 && (counts.passed > 0 || tier !== 'soak') ? 0 : 1
// Not in a handler of `exit`: Node.js would drop what does not fit into the pipe of a slow reader.
printSummary()

/** The programs that replace the machine's own, because tests compare their output. */
async function pinnedPrograms() {
  const { needs } = await import(join(root, 'lib/needs.js'))
  const { currentDockerCli } = await import(join(root, 'lib/engines/current-docker.js'))
  return needs('conda') === false ? { docker: currentDockerCli() } : {}
}

/** Compiles `skep` as the package's installation does. That saves a tenth of a second in each of a thousand commands. */
async function useCompileCache() {
  const { fillCompileCache } = await import('../packaging/tree.mjs')
  const prefix = join(tmpdir(), 'skep-installation')
  const script = join(prefix, 'bin/fill-compile-cache')
  mkdirSync(join(prefix, 'bin'), { recursive: true })
  symlinkSync(resolve(out), join(prefix, 'dist'))
  writeFileSync(script, fillCompileCache, { mode: 0o755 })
  execFileSync(script)
  const cache = join(prefix, 'compile-cache')
  // The script ignores the failures of its commands.
  if (readdirSync(cache).length === 0) fail('fill-compile-cache compiled nothing: see packaging/tree.mjs')
  process.env.SKEP_COMPILE_CACHE = cache
}

function printSummary() {
  const slowest = [...secondsByFile].sort((a, b) => b[1] - a[1]).slice(0, progress === undefined ? 10 : 0)
  for (const [file, seconds] of slowest) console.log(`${seconds.toFixed(1)} s  ${file}`)
  for (const [reason, number] of skipsByReason) console.log(`Not run: ${number} tests or suites (${reason})`)
  if (positionals.length === 0 && tier !== 'soak') printOtherTiers()
  if (counts.failed > 0) printSeed()
  console.log(`Node.js ${process.versions.node}`)
  const { passed, failed, skipped, 'known fault': knownFaults } = counts
  console.log(`Known faults (todo), counted as skipped: ${knownFaults}`)
  console.log(`${passed} passed, ${failed} failed, ${skipped + knownFaults} skipped`)
}

/** Most simulations take the run's seed as a default, so their failures do not name it. */
function printSeed() {
  const { SKEP_SIM_FIRST_SEED: seed, SKEP_SIM_FACTOR: factor = '1' } = process.env
  if (seed !== undefined)
    console.log(`To play the same seeds again, set SKEP_SIM_FIRST_SEED=${seed} SKEP_SIM_FACTOR=${factor}`)
}

function count({ data: { nesting, name, file, details, skip }, verdict }) {
  if (verdict !== undefined) counts[verdict]++
  if (nesting === 0 && file !== undefined) {
    const path = name.endsWith('.test.ts') ? name : relative(root, file).replace(/\.js$/, '.ts')
    secondsByFile.set(path, (secondsByFile.get(path) ?? 0) + details.duration_ms / 1000)
  }
  if (skip !== undefined && verdict !== 'known fault')
    skipsByReason.set(skip, (skipsByReason.get(skip) ?? 0) + 1)
}

function printOtherTiers() {
  const hints = {
    quick: 'files of unit tests and simulations. Run `npm test`.',
    system:
      'files of system tests: slow ones, and those with real engines and networks. Run `npm run test:system` as root.',
    soak: 'files of long tests. Run `npm run soak` as root.',
  }
  for (const [other, text] of Object.entries(hints)) {
    if (other !== tier) console.log(`Not run: ${all.filter((file) => tierOf(file) === other).length} ${text}`)
  }
}

function fail(message) {
  console.error(message)
  process.exit(1)
}
