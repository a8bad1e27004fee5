import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { parse } from 'yaml'
import { formatWorkflow } from '../../../src/features/team/cli/workflow.js'
import { commandLine } from '../../../src/model/text/shell.js'

interface Job {
  readonly if: string
  readonly env?: Step['env']
  readonly steps: readonly Step[]
}

interface Step {
  readonly if?: string
  readonly run?: string
  readonly env?: Readonly<Record<string, string>>
}

/**
 * Turns the shell steps of a GitHub Actions workflow into one script for `bash -e`, to run in the workspace. As on a
 * runner, each step has its own shell. The caller stands in for the `uses` steps.
 * @param values the secrets and the variables, and parts of the event such as `github.event.number`. By default, the
 * event is a push.
 */
export function workflowScript(workflow: string, values: Readonly<Record<string, string>>): string {
  const { jobs } = parse(workflow) as { jobs: Record<string, Job> }
  const expand = (value: string) =>
    value.replace(
      /\$\{\{ (?:secrets\.|vars\.)?([\w.]+) }}/g,
      (_, name: string) => values[name] ?? assert.fail(name),
    )
  const event: typeof values = { 'github.event_name': 'push', ...values }
  const holds = (comparison: string) => {
    const [name = '', operator, value] = comparison.split(' ')
    return (`'${event[name]}'` === value) === (operator === '==')
  }
  const lines = Object.values(jobs)
    // The other conditions of a job exclude forks.
    .filter((job) => holds(job.if))
    .flatMap(({ env, steps }) => steps.map((step) => ({ ...step, env: { ...env, ...step.env } })))
    .filter((step) => step.if?.split(' && ').every(holds) ?? true)
    .flatMap(({ run, env }) => {
      if (run === undefined) return []
      const variables = Object.entries(env).map(([name, value]) => `${name}=${expand(value)}`)
      const step = commandLine(['env', ...variables, 'bash', '-ec', run])
      return `PATH=$(tr '\\n' : <"$GITHUB_PATH")$PATH ${step}`
    })
  return ['export GITHUB_PATH=$(mktemp)', ...lines].join('\n')
}

export const exampleWorkflow = formatWorkflow({
  stack: 'shop',
  branch: 'main',
  directory: '.',
  flags: [],
  envFile: '.env',
  platform: 'linux/arm64',
  withData: true,
})

/** Builds the download of `skep` into a directory, as version 1.2.3, and returns the workflow's variables for it. */
export function publishDownload(out: string) {
  const build = `import { buildCli } from './packaging/formats.mjs'; buildCli(${JSON.stringify({ out, version: '1.2.3' })})`
  execFileSync(process.execPath, ['--input-type=module', '--eval', build])
  const sum = createHash('sha256').update(readFileSync(`${out}/skep`))
  return { SKEP_URL: `file://${out}/skep`, SKEP_SHA256: `${sum.digest('hex')}  build/packages/skep` }
}

/** Returns the workflow's steps that download `skep`, as a script that leaves it and this Node.js on the PATH. */
export function downloadScript(directory: string, changed: { readonly SKEP_SHA256?: string } = {}): string {
  const [steps = ''] = exampleWorkflow.split('- name: Import')
  const script = workflowScript(steps, { ...publishDownload(directory), ...changed })
  return `${script}\nPATH=$(cat "$GITHUB_PATH"):${dirname(process.execPath)}:$PATH`
}
