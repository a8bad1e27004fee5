import { spawn } from 'node:child_process'
import type { CliResult } from './docker-cli.js'
import { skepPath } from '../cluster/programs.js'

/** Removes the first line of a command that changes something. `e2e/cli/target` tests that line. */
export const withoutSwarmName = (output: string): string => output.replace(/^Swarm: .*:\/\/.*\r?\n/gm, '')

/** Runs `skep` against one daemon, and returns its result even if it fails. */
export function skep(
  { skepd }: { readonly skepd: { readonly host: string } },
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Promise<CliResult> {
  return runProgram(process.execPath, [skepPath, ...args], { DOCKER_HOST: skepd.host, ...env })
}

/** Runs a program with more variables, and returns its result even if it fails. */
export function runProgram(
  path: string,
  args: readonly string[],
  env: Readonly<Record<string, string>>,
): Promise<CliResult> {
  return new Promise((resolve, reject) => {
    const child = spawn(path, args, {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...process.env, ...env },
    })
    let stdout = ''
    let stderr = ''
    child.stdout.setEncoding('utf8').on('data', (text: string) => (stdout += text))
    child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text))
    child.once('error', reject)
    child.once('close', (code) => resolve({ code, stdout, stderr: withoutSwarmName(stderr) }))
  })
}
