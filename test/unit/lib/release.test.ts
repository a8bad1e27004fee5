import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fixedSeedFiles, newSeedFiles } from '../../lib/release/files.js'
import { createStep, gate, runSteps, summarize, type Report } from '../../lib/release/steps.js'
import { readTestFiles, selectTests } from '../../lib/runner/tiers.js'

test('each file that a release runs exists, and is a long test or plays seeds', () => {
  const long = selectTests(readTestFiles(), 'soak').map(({ path }) => path)
  assert.deepEqual(
    [...fixedSeedFiles, ...newSeedFiles].filter((file) => !long.includes(file)),
    [],
  )
})

function createReport(): Report {
  const steps = [
    createStep('gate', 1, [gate]),
    createStep('fixed', 1, ['a', 'b']),
    createStep('new', 7, ['c']),
  ] as const
  return { commit: 'abc', result: 'unfinished', steps }
}

/**
 * Runs the steps on a machine where each file takes a minute.
 * @param failures the runs that fail, such as `a#1` for the first run of `a`.
 * @returns the runs in their order, and each report that was saved.
 */
async function play(report: Report, ...failures: string[]) {
  const runs: string[] = []
  const saved: Report[] = []
  await runSteps(report, {
    jobs: 1,
    async run(file, seed, attempt) {
      runs.push(`${file}#${attempt} seed ${seed}`)
      return { result: failures.includes(`${file}#${attempt}`) ? 'failed' : 'passed', seconds: 60 }
    },
    save: (latest) => saved.push(structuredClone(latest)),
    nowSeconds: () => runs.length * 60,
  })
  return { runs, saved }
}

test('a file that fails runs once more with the same seed, and the report says so', async () => {
  const report = createReport()
  const { runs } = await play(report, 'a#1', 'c#1')
  assert.deepEqual(runs.slice(1), ['a#1 seed 1', 'b#1 seed 1', 'a#2 seed 1', 'c#1 seed 7', 'c#2 seed 7'])
  assert.deepEqual(summarize(report).split('\n'), [
    'gate: passed, 1.0 minutes, seed 1',
    'fixed: passed, 3.0 minutes, seed 1',
    '  a failed, ran once more, and passed',
    'new: passed, 2.0 minutes, seed 7',
    '  c failed, ran once more, and passed',
    'abc: passed',
  ])
})

test('a second failure is final, even if the command starts again', async () => {
  const report = createReport()
  await play(report, 'a#1', 'a#2')
  assert.deepEqual((await play(report)).runs, [])
  assert.match(summarize(report), /a failed, ran once more, and failed\nnew: passed.*\nabc: failed$/)
})

test('a failed gate ends the run, and only the next start repeats it', async () => {
  const report = createReport()
  assert.deepEqual((await play(report, `${gate}#1`)).runs, [`${gate}#1 seed 1`])
  assert.equal(report.result, 'failed')
  assert.deepEqual((await play(report, `${gate}#2`)).runs, [`${gate}#2 seed 1`])
  assert.deepEqual((await play(report)).runs, [])
})

test('steps run in their order, also around the gate', async () => {
  const steps = [createStep('new', 7, ['c']), createStep('gate', 1, [gate]), createStep('fixed', 1, ['a'])]
  const { runs } = await play({ commit: 'abc', result: 'unfinished', steps }, 'c#1')
  assert.deepEqual(runs, ['c#1 seed 7', 'c#2 seed 7', `${gate}#1 seed 1`, 'a#1 seed 1'])
})

test('no report passes before the last file has, and each resumes to the same end', async () => {
  const whole = createReport()
  const { runs, saved } = await play(whole, 'a#1')
  assert.equal(saved.length, runs.length)
  for (const [index, report] of saved.slice(0, -1).entries()) {
    assert.notEqual(report.result, 'passed')
    assert.deepEqual((await play(report, 'a#1')).runs, runs.slice(index + 1))
    assert.deepEqual(report, whole)
  }
})
