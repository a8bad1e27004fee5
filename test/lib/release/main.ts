// `.ci/release [--seed N]` ends here. It runs the tests that a release must pass, or resumes them on this commit.
import { execFileSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import {
  buildPrograms,
  defaultJobs,
  fail,
  readNumber,
  requireSandbox,
  runCommand,
  runLongTest,
  type Run,
} from '../soak/runner.js'
import { fixedSeedFiles, newSeedFiles } from './files.js'
import { createStep, gate, runSteps, summarize, type Report } from './steps.js'

const { values } = parseArgs({ options: { seed: { type: 'string' } } })
const chosenSeed = readNumber('seed', values.seed)
const commit = git('rev-parse', 'HEAD')
const directory = join('build/release-tests', commit)
const reportPath = join(directory, 'test-report.json')
let isBuilt = false

requireSandbox()
requireCommit()
const report = loadReport()
if (chosenSeed !== undefined && report.steps[0]?.seed !== chosenSeed)
  fail(`${reportPath} was started with another seed: omit --seed to resume it, or delete it`)
mkdirSync(directory, { recursive: true })
save(report)
await runSteps(report, { jobs: defaultJobs, run, save, nowSeconds: () => process.uptime() })
console.log(`\nThe report is ${reportPath}.\n${summarize(report)}`)
if (report.result !== 'passed') process.exitCode = 1

function loadReport(): Report {
  if (existsSync(reportPath)) return JSON.parse(readFileSync(reportPath, 'utf8')) as Report
  const steps = [
    // These come first, because only they try something new, and their failure should not take two hours to show.
    createStep('Simulations with new seeds', chosenSeed ?? randomInt(1, 1e9), newSeedFiles),
    createStep('The gate', 1, [gate]),
    createStep('Long tests with fixed seeds', 1, fixedSeedFiles),
  ]
  return { commit, result: 'unfinished', steps }
}

async function run(file: string, seed: number, attempt: number): Promise<Run> {
  if (file === gate) {
    const logPath = join(directory, `gate.${attempt}.log`)
    console.log(`Running the gate. Its output goes to ${logPath}.`)
    // The gate installs the npm packages again.
    isBuilt = false
    return runCommand([gate], { logPath, limitMinutes: 60 })
  }
  if (!isBuilt) buildPrograms()
  isBuilt = true
  return runLongTest(file, seed, join(directory, file.replace(/\.test\.ts$/, `.${attempt}.log`)))
}

function save(latest: Report): void {
  requireCommit()
  // An interruption must not leave half a report.
  writeFileSync(`${reportPath}.new`, `${JSON.stringify(latest, undefined, 2)}\n`)
  renameSync(`${reportPath}.new`, reportPath)
}

/** Ends the process unless the working tree is exactly the report's commit. */
function requireCommit(): void {
  if (git('rev-parse', 'HEAD') !== commit) fail(`HEAD has moved during the tests of ${commit}`)
  const changes = git('status', '--porcelain')
  if (changes !== '') fail(`the report is about a commit, so commit or undo these changes:\n${changes}`)
}

function git(...args: string[]): string {
  return execFileSync('git', args, { encoding: 'utf8' }).trimEnd()
}
