// The steps that clear a release, and their report. The report is also the state from which a run resumes.
import { runInParallel, type Run } from '../soak/runner.js'

export const gate = '.ci/run'

type Result = Run['result'] | 'unfinished'

export interface Step {
  readonly name: string
  /** The first seed of each file. A second run gets the same, because another seed could miss the fault. */
  readonly seed: number
  result: Result
  /** Wall time, up to the end of the latest run. */
  seconds: number
  /** The finished runs of each file: at most two. */
  readonly runs: Readonly<Record<string, Run[]>>
}

export interface Report {
  readonly commit: string
  result: Result
  readonly steps: readonly Step[]
}

export interface Runner {
  readonly jobs: number
  /** @param attempt 1 or 2. */
  run(file: string, seed: number, attempt: number): Promise<Run>
  save(report: Report): void
  nowSeconds(): number
}

export function createStep(name: string, seed: number, files: readonly string[]): Step {
  const runs = Object.fromEntries(files.map((file) => [file, []]))
  return { name, seed, result: 'unfinished', seconds: 0, runs }
}

/** Runs what the report lacks, and saves the report after each file. */
export async function runSteps(report: Report, runner: Runner): Promise<void> {
  async function runFiles(step: Step, isDue: (runs: readonly Run[]) => boolean, jobs: number): Promise<void> {
    const startSeconds = runner.nowSeconds() - step.seconds
    const due = Object.entries(step.runs).filter(([, runs]) => isDue(runs))
    await runInParallel(due, jobs, async ([file, runs]) => {
      runs.push(await runner.run(file, step.seed, runs.length + 1))
      step.seconds = Math.round(runner.nowSeconds() - startSeconds)
      step.result = combine(Object.values(step.runs).map((all) => all.at(-1)?.result ?? 'unfinished'))
      report.result = combine(report.steps.map(({ result }) => result))
      runner.save(report)
    })
  }

  for (const step of report.steps) {
    if (gate in step.runs) {
      // The gate takes too long to repeat unasked. It gets its second run when somebody starts the command again.
      await runFiles(step, (runs) => hasNotRun(runs) || hasFailedOnce(runs), 1)
      if (step.result !== 'passed') return
    } else {
      await runFiles(step, hasNotRun, runner.jobs)
      // A second run has the machine to itself, in case the load caused the failure.
      await runFiles(step, hasFailedOnce, 1)
    }
  }
}

function hasNotRun(runs: readonly Run[]): boolean {
  return runs.length === 0
}

function hasFailedOnce(runs: readonly Run[]): boolean {
  return runs.length === 1 && runs[0]?.result === 'failed'
}

function combine(results: readonly Result[]): Result {
  if (results.includes('failed')) return 'failed'
  return results.includes('unfinished') ? 'unfinished' : 'passed'
}

/** Returns a line for each step, and one for each file that has ever failed. */
export function summarize(report: Report): string {
  const lines = []
  for (const { name, seed, result, seconds, runs } of report.steps) {
    lines.push(`${name}: ${result}, ${(seconds / 60).toFixed(1)} minutes, seed ${seed}`)
    for (const [file, [first, second]] of Object.entries(runs)) {
      if (second !== undefined) lines.push(`  ${file} failed, ran once more, and ${second.result}`)
      else if (first?.result === 'failed') lines.push(`  ${file} failed`)
    }
  }
  lines.push(`${report.commit}: ${report.result}`)
  return lines.join('\n')
}
