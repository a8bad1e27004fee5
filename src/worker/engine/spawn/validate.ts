import { execFile } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SwarmError } from '../../../model/errors.js'
import { engineCommand, type SpawnSettings } from './command.js'

const timeoutMs = 60_000

/**
 * Asks dockerd whether it accepts the flags and the configuration file that it would get. This starts no engine, and
 * does not disturb one that runs.
 * @throws {SwarmError} InvalidArgument with dockerd's complaint; Unavailable if dockerd cannot be run, or times out.
 */
export async function validateEngineSettings(binary: string, settings: SpawnSettings): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'skep-validate-'))
  try {
    const { args, config, configPath } = engineCommand(binary, {
      ...settings,
      directory,
      engineRoot: '/dev/null',
    })
    await writeFile(configPath, config)
    let verdict = await run(binary, ['--validate', ...args])
    if (verdict.output.includes('unknown flag: --validate')) {
      // Docker 20.10 has no `--validate`, so really start it. It logs "Starting up" once it has accepted its settings,
      // and then exits because `/dev/null` is not a usable data root.
      const { output } = await run(binary, [...args, '--log-level=info'])
      verdict = { isValid: output.includes('Starting up'), output }
    }
    if (verdict.isValid) return
    const complaint = verdict.output.replace(` with file ${configPath}`, '').trim().replaceAll('\n', ' ')
    throw new SwarmError('InvalidArgument', `the engine ${binary} refuses its settings: ${complaint}`)
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
}

function run(binary: string, args: readonly string[]): Promise<{ isValid: boolean; output: string }> {
  return new Promise((resolve, reject) => {
    execFile(binary, args, { timeout: timeoutMs, killSignal: 'SIGKILL' }, (cause, _stdout, output) => {
      if (cause === null || typeof cause.code === 'number')
        return resolve({ isValid: cause === null, output })
      const text = `the engine ${binary} cannot check its settings: ${cause.code ?? cause.signal}`
      reject(new SwarmError('Unavailable', text, { cause }))
    })
  })
}
