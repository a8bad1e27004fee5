// `npm run soak -- [--jobs N] [--seed N] [--check] [PATH-PART...]` runs the long tests that have no result that still
// counts, so it resumes an interrupted run. With `--seed`, it runs them all. With `--check`, it only lists them.
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { closeSync, mkdirSync, openSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { dirname, join } from 'node:path'
import { parseArgs } from 'node:util'
import { sandboxObstacle } from '../runner/sandbox.js'
import { readTestFiles, selectTests } from '../runner/tiers.js'
import { appendRow, readLedger, reasonToRun, type Row } from './ledger.js'

/** A file that takes longer fails. */
const limitMinutes = 15
/** Most tests wait for much of their time. */
const jobsPerCore = 1.5

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { jobs: { type: 'string' }, seed: { type: 'string' }, check: { type: 'boolean' } },
})
const jobs = positiveNumber('jobs') ?? Math.floor(availableParallelism() * jobsPerCore)
const chosenSeed = positiveNumber('seed')

const tests = readTestFiles()
const misspelt = positionals.find((part) => selectTests(tests, 'soak', [part]).length === 0)
if (misspelt !== undefined) fail(`no long test matches: ${misspelt}`)
const files = selectTests(tests, 'soak', positionals).map(({ path }) => path)
const ledger = readLedger()
const changesByCommit = new Map<string, readonly string[] | undefined>()
const reasonFor = (file: string) =>
  reasonToRun(ledger.get(file), (commit) => {
    if (!changesByCommit.has(commit)) changesByCommit.set(commit, changesSince(commit))
    return changesByCommit.get(commit)
  })
const due = files.filter((file) => chosenSeed !== undefined || reasonFor(file) !== undefined)

if (due.length === 0)
  console.log(`All ${files.length} long tests have passed, and their areas have not changed since.`)
else if (values.check === true)
  fail(
    [...due.map((file) => `${file} ${reasonFor(file)}`), 'To run these long tests: npm run soak'].join('\n'),
  )
else await soak()

async function soak(): Promise<void> {
  const obstacle = sandboxObstacle()
  if (obstacle !== undefined) fail(`long tests run as root in their own namespaces, but ${obstacle}`)
  console.log(`Running ${due.length} of ${files.length} files, ${jobs} at a time.`)
  if (changesSince('HEAD')?.length !== 0)
    console.log(
      'The working tree has uncommitted changes, so a later run or a release will repeat these tests.',
    )
  // Otherwise, the first files would all build the same things at once.
  execFileSync(process.execPath, ['scripts/test.mjs', '--soak', '--build-only'], { stdio: 'inherit' })

  const counts = { passed: 0, failed: 0 }
  // The longest files start first, so that the run does not end with one of them alone.
  const secondsOf = (file: string) => ledger.get(file)?.seconds ?? 0
  const waiting = due.toSorted((a, b) => secondsOf(b) - secondsOf(a)).values()
  const work = async () => {
    for (const file of waiting) {
      const last = ledger.get(file)
      // Another seed could miss the fault.
      const row = await play(file, chosenSeed ?? (last?.result === 'failed' ? last.seed : randomInt(1, 1e9)))
      appendRow(row)
      counts[row.result]++
      console.log(`${row.result}  ${file}  ${row.seconds} s`)
      if (row.result === 'failed')
        console.log(`  Read ${logOf(file)}. To repeat it: npm run soak -- --seed ${row.seed} ${file}`)
    }
  }
  await Promise.all(Array.from({ length: jobs }, work))
  console.log(`${counts.passed} passed, ${counts.failed} failed, ${files.length - due.length} skipped`)
  if (counts.failed > 0) process.exitCode = 1
}

async function play(file: string, seed: number): Promise<Row> {
  const head = git('rev-parse', '--short=8', 'HEAD').join()
  // The start of another file compiles changes into the programs that this one runs, so the end counts too.
  const isOnHead = () => changesSince(head)?.length === 0
  const startedOnHead = isOnHead()
  mkdirSync(dirname(logOf(file)), { recursive: true })
  const log = openSync(logOf(file), 'w')
  const startMs = performance.now()
  // A row stands for the whole file, so neither a setting nor a missing tool may skip a part of it.
  const inherited = Object.entries(process.env).filter(([name]) => !/^SKEP_(?!TEST_CACHE$)/.test(name))
  const env = {
    ...Object.fromEntries(inherited),
    SKEP_TEST_REQUIRE: 'all',
    SKEP_SIM_FIRST_SEED: String(seed),
  }
  const line = ['--pdeathsig', 'TERM', process.execPath, 'scripts/test.mjs', '--soak', `test/${file}`]
  const child = spawn('setpriv', line, { env, stdio: ['ignore', log, log], timeout: limitMinutes * 60_000 })
  const [code] = await once(child, 'exit')
  if (child.killed) writeFileSync(log, `\nThis file did not end within ${limitMinutes} minutes.\n`)
  closeSync(log)
  const seconds = Math.round((performance.now() - startMs) / 1000)
  const commit = startedOnHead && isOnHead() ? head : undefined
  return { file, commit, seed, seconds, result: code === 0 ? 'passed' : 'failed' }
}

/** Returns the paths in which the working tree differs from a commit, or undefined if that is no ancestor of HEAD. */
function changesSince(commit: string): readonly string[] | undefined {
  if (spawnSync('git', ['merge-base', '--is-ancestor', commit, 'HEAD']).status !== 0) return undefined
  // `npm version` changes these files too. A new npm package also changes its checksum.
  const hasOnlyNewVersion = (path: string) =>
    ['package-lock.json', 'openapi/openapi.json'].includes(path) &&
    git('diff', '--unified=0', '-I^ *"version":', commit, '--', path).length === 0
  return [
    ...git('diff', '--name-only', '--no-renames', commit, '--'),
    ...git('ls-files', '--others', '--exclude-standard'),
  ].filter((path) => !hasOnlyNewVersion(path))
}

/** Returns the lines of the output. */
function git(...args: string[]): readonly string[] {
  return execFileSync('git', args, { encoding: 'utf8', maxBuffer: Infinity }).split('\n').filter(Boolean)
}

function logOf(file: string): string {
  return join('build/soak', file.replace(/\.test\.ts$/, '.log'))
}

function positiveNumber(flag: 'jobs' | 'seed'): number | undefined {
  const text = values[flag]
  if (text !== undefined && !/^[1-9]\d{0,8}$/.test(text)) fail(`--${flag} must be a whole number above 0`)
  return text === undefined ? undefined : Number(text)
}

function fail(message: string): never {
  console.error(message)
  process.exit(1)
}
