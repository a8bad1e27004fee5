import { closeSync, constants, openSync, readSync } from 'node:fs'
import type { Env } from '../../../env/env.js'
import { inSlices } from '../../../env/turns.js'
import { errorText } from '../../../model/errors.js'
import type { ContainerInspect } from '../../engine/responses.js'

const exitCodeOfSigkill = 137
/** Each read returns one record, and fails if the buffer is too small for it. */
const maxRecordBytes = 8192

/**
 * Whether the kernel has killed a process of the container for lack of memory. If the engine does not say so, this looks
 * in the kernel's log, because Podman 4 never does.
 */
export async function wasOomKilled(env: Env, { Id, State }: ContainerInspect): Promise<boolean> {
  if (State.OOMKilled === true) return true
  if (State.ExitCode !== exitCodeOfSigkill) return false
  const pattern = new RegExp(`oom-kill:.*task_memcg=[^,]*\\b${Id}\\b`)
  let isLogged = false
  try {
    await inSlices(env, kernelLog(), (record) => (isLogged ||= pattern.test(record)))
  } catch (error) {
    env.log.debug(
      { err: errorText(error) },
      "cannot read the kernel's log to learn why a container was killed",
    )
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
    // EAGAIN marks the end of the log.
    if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error
  } finally {
    closeSync(log)
  }
}
