import assert from 'node:assert/strict'
import { parse } from 'yaml'
import { commandLine } from '../../../src/model/shell.js'

interface Step {
  readonly run?: string
  readonly env?: Readonly<Record<string, string>>
  readonly 'working-directory'?: string
}

/**
 * Turns the shell steps of a GitHub Actions workflow into one script for `bash -e`, to run in the workspace. As on a
 * runner, each step has its own shell. The caller stands in for the `uses` steps and for `npm ci`.
 */
export function workflowScript(workflow: string, secrets: Readonly<Record<string, string>>): string {
  const { jobs } = parse(workflow) as { jobs: Record<string, { steps: readonly Step[] }> }
  const expand = (value: string) =>
    value.replace(/\$\{\{ secrets\.(\w+) }}/g, (_, name: string) => secrets[name] ?? assert.fail(name))
  const lines = Object.values(jobs)
    .flatMap(({ steps }) => steps)
    .flatMap(({ run, env = {}, 'working-directory': folder = '.' }) => {
      if (run === undefined || run === 'npm ci') return []
      const variables = Object.entries(env).map(([name, value]) => `${name}=${expand(value)}`)
      const step = commandLine(['env', '-C', folder, ...variables, 'bash', '-ec', run])
      return `PATH=$(tr '\\n' : <"$GITHUB_PATH")$PATH ${step}`
    })
  return ['export GITHUB_PATH=$(mktemp)', ...lines].join('\n')
}
