// The rotation: `npm run soak -- [--minutes N] [--jobs N] [--seed N] [PATH-PART...]` runs the long tests, and records
// each in the ledger. `--minutes 0` only updates docs/tested.md.
// With `--check`, it runs nothing, and fails unless the ledger allows a release of HEAD.
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { closeSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { dirname, join } from 'node:path'
import { parseArgs } from 'node:util'
import { sandboxObstacle } from '../runner/sandbox.js'
import { readTestFiles, selectTests } from '../runner/tiers.js'
import { formatLedger, ledgerPath, objectionTo, parseLedger, type Row } from './ledger.js'
import { failedSeed, inTurn, jobsOnTwoCores, passLimitSeconds, passSeconds, rotate } from './rotation.js'
import { pagePath, withDates } from './tested-page.js'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    minutes: { type: 'string' },
    jobs: { type: 'string' },
    seed: { type: 'string' },
    check: { type: 'boolean' },
  },
})

const tests = readTestFiles()
const longTests = (parts: readonly string[] = []) => selectTests(tests, 'soak', parts).map(({ path }) => path)
const files = { all: tests.map(({ path }) => path), long: longTests() }
const readLedger = () => parseLedger(readFileSync(ledgerPath, 'utf8'))
const logOf = (file: string) => join('build/soak', file.replace(/\.test\.ts$/, '.log'))
const git = (...args: string[]) => execFileSync('git', args, { encoding: 'utf8' }).trim()

process.exitCode = (values.check === true ? allowsRelease() : await soak()) ? 0 : 1

async function soak(): Promise<boolean> {
  const limitSeconds = (wholeNumber('minutes') ?? Infinity) * 60
  const jobs = wholeNumber('jobs') ?? Math.floor((availableParallelism() * jobsOnTwoCores) / 2)
  const seed = wholeNumber('seed')
  const chosen = longTests(positionals)
  if (jobs === 0) fail('--jobs must be at least 1')
  if (chosen.length === 0) fail(`no long test matches: ${positionals.join(' ')}`)
  save()
  if (limitSeconds === 0) return true
  const obstacle = sandboxObstacle()
  if (obstacle !== undefined) fail(`long tests run as root in their own namespaces, but ${obstacle}`)
  // Otherwise, the first files would all build the same things at once.
  execFileSync(process.execPath, ['scripts/test.mjs', '--soak', '--build-only'], { stdio: 'inherit' })

  const counts = { passed: 0, failed: 0 }
  const ledger = readLedger()
  const left = await rotate({
    files: inTurn(chosen, ledger),
    ledger,
    jobs,
    secondsLeft: () => limitSeconds - process.uptime(),
    play: (file, seconds) => play(file, seed ?? failedSeed(ledger.get(file)) ?? randomInt(1, 1e9), seconds),
    record(row) {
      counts[row.result]++
      console.log(`${row.result}  ${row.file}  ${row.seconds} s`)
      if (row.result === 'failed')
        console.log(`  Read ${logOf(row.file)}. To repeat it: npm run soak -- --seed ${row.seed} ${row.file}`)
      save(row)
    },
  })
  if (left.length > 0) console.log(`${left.length} files did not fit the time, and keep their rows.`)
  console.log(`${counts.passed} passed, ${counts.failed} failed, ${left.length} skipped`)
  return counts.failed === 0
}

async function play(file: string, seed: number, limitSeconds: number) {
  const head = git('rev-parse', '--short=8', 'HEAD')
  const wasChanged = differsFrom(head)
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
  const child = spawn('setpriv', line, {
    env,
    stdio: ['ignore', log, log],
    timeout: Math.ceil(limitSeconds * 1000),
  })
  const [code] = await once(child, 'exit')
  if (child.killed)
    writeFileSync(log, `\nThe rotation ended this file after ${Math.round(limitSeconds)} s.\n`)
  closeSync(log)
  const date = `${new Date().toISOString().slice(0, 16)}Z`
  const seconds = Math.round((performance.now() - startMs) / 1000)
  // The start of another file compiles changes into the programs that this one runs.
  const commit = wasChanged || differsFrom(head) ? `${head}-dirty` : head
  const result = code === 0 ? 'passed' : 'failed'
  return { file, date, commit, seed, seconds, result, timedOut: child.killed } as const
}

/** Whether the working tree differs from a commit, except in what the rotation writes. */
function differsFrom(commit: string): boolean {
  const changed = git('diff', '--name-only', commit, '--', '.', `:!${ledgerPath}`, `:!${pagePath}`)
  return changed !== '' || git('ls-files', '--others', '--exclude-standard') !== ''
}

/** Writes the ledger and the dates of the page. Each row is saved at once, so an interrupted rotation loses none. */
function save(row?: Row): void {
  const ledger = new Map(readLedger())
  if (row !== undefined) ledger.set(row.file, row)
  writeFileSync(ledgerPath, formatLedger(ledger, files.long))
  writeFileSync(pagePath, withDates(readFileSync(pagePath, 'utf8'), ledger, files))
}

function allowsRelease(): boolean {
  const ledger = readLedger()
  const objections = files.long.flatMap((file) => {
    const objection = objectionTo(ledger.get(file), Date.now(), ranOnThisCode)
    return objection === undefined ? [] : [`${file} ${objection}`]
  })
  for (const objection of objections) console.error(objection)
  if (objections.length > 0)
    fail('the ledger does not allow a release: run "npm run soak", and commit the ledger')
  const hours = (passSeconds(ledger) / 3600).toFixed(1)
  if (passSeconds(ledger) > passLimitSeconds)
    fail(`a complete pass takes ${hours} hours: shorten the long tests`)
  console.log(`All ${files.long.length} long tests have passed on this code.`)
  return true
}

/** Whether HEAD has the same product, test file and test helpers as the commit of the row. The version number may differ. */
function ranOnThisCode({ commit, file }: Row): boolean {
  const isSame = (...paths: string[]) => {
    const diff = ['diff', '--unified=0', '--ignore-matching-lines=^ *"version":', commit, 'HEAD', '--']
    const { status, stdout } = spawnSync('git', [...diff, ...paths], { encoding: 'utf8' })
    return status === 0 && stdout === ''
  }
  const ships = ['src', 'dashboard', 'bin', 'packaging', 'scripts', 'package.json', 'package-lock.json']
  return isSame(`test/${file}`) && isSame(...ships, 'test', ':!*.test.ts', ':!test/lib/soak', ':!*.md')
}

function wholeNumber(flag: 'minutes' | 'jobs' | 'seed'): number | undefined {
  const text = values[flag]
  if (text !== undefined && !/^(0|[1-9]\d{0,8})$/.test(text)) fail(`--${flag} must be a whole number`)
  return text === undefined ? undefined : Number(text)
}

function fail(message: string): never {
  console.error(message)
  process.exit(1)
}
