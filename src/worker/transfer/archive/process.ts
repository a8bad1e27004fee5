import { spawn } from 'node:child_process'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { SwarmError } from '../../../model/errors.js'
import { pump } from '../../../wire/transfer/pump.js'
import { temporaryFailure } from './limits.js'

const program = fileURLToPath(new URL('./archive-main.js', import.meta.url))

/** Starts the archive process. `failure` resolves when it has ended: with undefined after a success. */
function start(args: readonly string[], signal: AbortSignal) {
  const child = spawn(process.execPath, [program, ...args], { argv0: 'skep-archive', env: {}, signal })
  let message = ''
  child.on('error', (error) => (message += error.message))
  child.stderr.on('data', (chunk: Buffer) => (message += chunk.toString()))
  // A process that stops reading has failed, and reports why.
  child.stdin.on('error', () => undefined)
  const failure = new Promise<SwarmError | undefined>((resolve) => {
    child.once('close', (code, killedBy) => {
      const kind = code === temporaryFailure || killedBy !== null ? 'Unavailable' : 'FailedPrecondition'
      const reason = message.trim() || `skep-archive ended with ${killedBy ?? code}`
      resolve(code === 0 ? undefined : new SwarmError(kind, reason))
    })
  })
  return { child, failure }
}

/** The archive of a directory. A failure shows in the archive, which has an error or no end then. */
export function packDirectory(path: string, signal: AbortSignal): Readable {
  return start(['pack', path], signal).child.stdout
}

/**
 * Replaces a directory with the content of an archive. Resolves when it is verified and on disk.
 * @throws {SwarmError} Unavailable after an interruption; FailedPrecondition otherwise.
 */
export async function unpackDirectory(archive: Readable, path: string, signal: AbortSignal): Promise<void> {
  const { child, failure } = start(['unpack', path], signal)
  pump(archive, child.stdin)
  const error = await failure
  if (error !== undefined) throw error
}

/** Sizes in bytes. A size is undefined if the directory is unreadable, or if `signal` aborts before it is known. */
export async function measureDirectories(
  paths: readonly string[],
  signal: AbortSignal,
): Promise<readonly (number | undefined)[]> {
  if (paths.length === 0) return []
  const { child } = start(['measure'], signal)
  child.stdin.end(paths.join('\0'))
  const lines = (await text(child.stdout)).split('\n')
  return paths.map((_path, at) => ((lines[at] ?? '') === '' ? undefined : Number(lines[at])))
}
