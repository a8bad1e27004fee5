import { closeSync, constants, openSync, readSync } from 'node:fs'
import type { Env } from '../../../env/env.js'
import { inSlices } from '../../../env/turns.js'
import type { ContainerInspect } from '../../../client/responses.js'

const exitCodeOfSigkill = 137
/** Buffer size for reading `/dev/kmsg`. Each read returns one log record, and fails if the record does not fit. */
const maxRecordBytes = 8192

/**
 * Whether the kernel's OOM killer killed a process in the container. Podman 4 never sets `OOMKilled`, so this falls
 * back to searching the kernel log.
 */
export async function wasOomKilled(env: Env, { Id, State }: ContainerInspect): Promise<boolean> {
  if (State.OOMKilled === true) return true
  if (State.ExitCode !== exitCodeOfSigkill) return false
  const pattern = new RegExp(`oom-kill:.*task_memcg=[^,]*\\b${Id}\\b`)
  let isLogged = false
  try {
    await inSlices(env, kernelLog(), (record) => (isLogged ||= pattern.test(record)))
  } catch (error) {
    env.log.debug({ err: error }, "cannot read the kernel's log to learn why a container was killed")
  }
  return isLogged
}

function* kernelLog(): Generator<string> {
  const log = openSync('/dev/kmsg', constants.O_RDONLY | constants.O_NONBLOCK)
  const record = Buffer.alloc(maxRecordBytes)
  try {
    for (let length = readSync(log, record); length > 0; length = readSync(log, record))
      yield record.toString('latin1', 0, length)
  } catch (error) {
    // A non-blocking read fails with EAGAIN at the end of the kernel log.
    if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error
  } finally {
    closeSync(log)
  }
}
