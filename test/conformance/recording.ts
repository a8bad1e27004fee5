import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { DockerVersion } from '../lib/engines/docker-versions.js'
import { runScript, type Exchange } from './runner.js'
import { script } from './steps/index.js'
import { openDockerd } from './targets.js'

/** dockerd's normalised response to each step of the script. */
export interface Recording {
  /** The engine's version, such as `20.10.24+dfsg1`. */
  readonly engine: string
  readonly apiVersion: string
  readonly exchanges: readonly Exchange[]
}

/** Read recordings from the source tree, because the compiler does not copy JSON. Tests run in the repository root. */
const pathOf = (version: DockerVersion) =>
  join(process.cwd(), `test/conformance/recordings/dockerd-${version}.json`)

export function readRecording(version: DockerVersion): Recording {
  return JSON.parse(readFileSync(pathOf(version), 'utf8')) as Recording
}

export function writeRecording(version: DockerVersion, recording: Recording): void {
  writeFileSync(pathOf(version), `${JSON.stringify(recording, null, 1)}\n`)
}

/** Runs the script against a private dockerd, in about 30 seconds. Needs `engine`. */
export async function recordDockerd(version: DockerVersion): Promise<Recording> {
  const dockerd = await openDockerd({ version })
  try {
    const { Version, ApiVersion } = (await dockerd.request('GET', '/version')).json() as {
      Version: string
      ApiVersion: string
    }
    return { engine: Version, apiVersion: ApiVersion, exchanges: await runScript(dockerd, script) }
  } finally {
    await dockerd.stop()
  }
}
