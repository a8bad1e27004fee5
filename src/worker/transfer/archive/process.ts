// skepd's side of the helper process `skep-archive` (archive-main.ts), which packs, unpacks and measures the files of
// volumes. A separate process can use blocking system calls without stalling skepd.
import { spawn } from 'node:child_process'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { SwarmError } from '../../../model/errors.js'
import type { Survey } from '../../../model/volumes/leftovers.js'
import { temporaryFailure } from './limits.js'

const program = fileURLToPath(new URL('./archive-main.js', import.meta.url))

/** Spawns the helper. On exit, `failure` resolves to its error, if any. */
export function startHelper(args: readonly string[], signal: AbortSignal) {
  const child = spawn(process.execPath, [program, ...args], { argv0: 'skep-archive', env: {}, signal })
  let message = ''
  child.on('error', (error) => (message += error.message))
  child.stderr.on('data', (chunk: Buffer) => (message += chunk.toString()))
  // Ignores write errors: a process that stops reading has failed, and reports the reason on stderr.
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

/** Streams the archive of a directory. On failure, the archive ends with an error record or is cut off. */
export function packDirectory(path: string, signal: AbortSignal): Readable {
  return startHelper(['pack', path], signal).child.stdout
}

/**
 * Replaces a directory with the content of an archive. Resolves when the copy is verified and on disk.
 * @throws {SwarmError} Unavailable after an interruption; FailedPrecondition otherwise.
 */
export async function unpackDirectory(archive: Readable, path: string, signal: AbortSignal): Promise<void> {
  const { child, failure } = startHelper(['unpack', path], signal)
  // If the archive is cut off, the helper notices that and fails.
  archive.on('error', () => child.stdin.end()).pipe(child.stdin)
  const error = await failure
  if (error !== undefined) throw error
}

/** @throws {SwarmError} if the directory cannot be read. */
export async function surveyDirectory(
  path: string,
  readsContents: boolean,
  signal: AbortSignal,
): Promise<Survey> {
  const { child, failure } = startHelper(['survey', path, readsContents ? 'contents' : 'times'], signal)
  const [output, error] = await Promise.all([text(child.stdout), failure])
  if (error !== undefined) throw error
  return JSON.parse(output) as Survey
}

/**
 * Sets `nosymfollow` on these mounts of a process, so that the kernel follows no symbolic links there.
 * @throws {SwarmError} if it cannot.
 */
export async function stopFollowingLinks(
  pid: number,
  mountPoints: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const error = await startHelper(['nosymfollow', String(pid), ...mountPoints], signal).failure
  if (error !== undefined) throw error
}
