// Measures whether the unit tests notice changes: `npm run mutate [-- DIRECTORY...] [--lines N] [--seed N]`. Stryker makes
// small changes, one at a time, to random lines of each directory of `src`, runs the directory's unit tests, and lists
// the changes that no test noticed. Instead of a directory, `src/worker/agent/worker.ts:10-20` changes these lines.
// `--tests` names other test files than the directory's, as patterns in `test` without `.test.ts`, separated by commas.
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Stryker } from '@stryker-mutator/core'

const defaultDirectories = [
  ...['scheduler', 'dispatcher', 'orchestrator', 'allocator', 'control'].map((name) => `manager/${name}`),
  'worker/agent',
  'worker/dataplane',
  'compose',
  'cli/compose',
  'store',
  'node',
]
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    lines: { type: 'string', default: '12' },
    seed: { type: 'string', default: '1' },
    tests: { type: 'string' },
  },
})

for (const target of positionals.length === 0 ? defaultDirectories : positionals) {
  const isDirectory = !target.startsWith('src/')
  console.log(`\n${target}${isDirectory ? `: ${values.lines} lines, seed ${values.seed}` : ''}`)
  const directory = isDirectory ? target : /^src\/((manager|worker|cli)\/[^/.]+(?=\/)|[^/]+)/.exec(target)[1]
  await new Stryker({
    mutate: isDirectory
      ? randomLines(join('src', directory), Number(values.lines), values.seed)
      : target.split(','),
    // Do not mutate strings, which are mostly messages for users.
    mutator: { excludedMutations: ['StringLiteral'] },
    // Stryker runs only the test files that reach a change, and stops at the first failure.
    testRunner: 'tap',
    plugins: ['@stryker-mutator/tap-runner'],
    tap: {
      testFiles: (values.tests ?? `unit/${directory === 'compose' ? 'cli/compose' : directory}/**/*`)
        .split(',')
        .map((name) => `dist/test/${name}.test.js`),
      nodeArgs: ['--test-reporter=tap', '-r', '{{hookFile}}', '{{testFile}}'],
    },
    buildCommand: 'node scripts/compile.mjs --tests',
    // The build does not check types, so Stryker need not parse every file to turn the checks off.
    disableTypeChecks: false,
    ignorePatterns: ['dist', 'build'],
    tempDirName: 'build/mutate',
    // Many tests wait for sockets or the disk, not for the processor.
    concurrency: 3,
    // A timeout counts as noticed, so a busy machine must not cause one.
    timeoutMS: 30_000,
    dryRunTimeoutMinutes: 15,
    // Stryker would read tsconfig.json with an API that TypeScript 7 does not have.
    tsconfigFile: 'none',
    logLevel: 'error',
    reporters: ['progress', 'clear-text', 'json'],
    jsonReporter: { fileName: `build/mutants/${directory}.json` },
    clearTextReporter: { logTests: false, reportTests: false },
  }).runMutationTest()
}

/**
 * Picks random lines of code below a directory, as Stryker ranges. A seed picks the same line even if it has moved in
 * its file.
 */
function randomLines(directory, count, seed) {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .flatMap((name) => linesOf(join(directory, name)))
    .map(({ path, at, text }) => ({
      range: `${path}:${at + 1}-${at + 1}`,
      rank: createHash('sha256').update(`${seed} ${path} ${text}`).digest('hex'),
    }))
    .sort((a, b) => (a.rank < b.rank ? -1 : 1))
    .slice(0, count)
    .map(({ range }) => range)
}

/** Returns the lines of a file that can be mutated: those with an operator, a condition or a call. */
function linesOf(path) {
  return readFileSync(path, 'utf8')
    .split('\n')
    .map((text, at) => ({ path, at, text }))
    .filter(({ text }) => !/^\s*(\/?\*|\/\/|import |export \{|readonly |})/.test(text))
    .filter(({ text }) => /[=<>&|?!(+-]/.test(text))
}
