// Refuses a supervised task that could never be protected, while the task before it still serves.
import type { ImageInspect } from '../../../client/responses.js'
import { withAnySignal } from '../../../env/any-signal.js'
import { withDeadline } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import { standbyLabel } from '../../../model/services/standby.js'
import type { EngineApi } from '../../../worker/engine/api.js'
import { execInContainer } from '../../../worker/engine/exec.js'
import type { ContainerCreateBody } from '../../../worker/engine/types.js'
import { TaskError } from '../../../worker/executor/interface.js'
import { maxTextLength } from '../calls.js'
import { callSupervisor } from './container.js'
import { supervisorScript } from './supervisor/script.js'

const checkMs = 30_000
/** As root, the supervisor reads and replaces the files of the server's user. */
const fileCapabilities = ['CHOWN', 'DAC_OVERRIDE', 'FOWNER']

const refusal = (obstacle: string) =>
  new TaskError(`label ${standbyLabel} cannot protect this database, because ${obstacle}`)

/** @throws {TaskError} if the container would start as root, but without root's access to files. */
export function checkCapabilities(body: ContainerCreateBody, image: ImageInspect['Config']): void {
  const [user = ''] = (body.User || image?.User || '').split(':')
  if (!['', '0', 'root'].includes(user) || body.HostConfig?.Privileged) return
  const lists = (names: readonly string[] | null | undefined, wanted: string) =>
    (names ?? []).some((name) => name.toUpperCase().replace(/^CAP_/, '') === wanted)
  const { CapAdd, CapDrop } = body.HostConfig ?? {}
  const missing = fileCapabilities.filter((name) => {
    const isDropped = lists(CapDrop, name) || (lists(CapDrop, 'ALL') && !lists(CapAdd, 'ALL'))
    return isDropped && !lists(CapAdd, name)
  })
  if (missing.length === 0) return
  throw refusal(
    `it starts as root without ${missing.join(', ')}: add that to cap_add, or set the user postgres`,
  )
}

/**
 * Looks at the database that a plain container serves, with the variables of the container that will replace it.
 * @throws {TaskError} with the first obstacle.
 */
export async function checkDatabase(
  env: Env,
  api: EngineApi,
  container: string,
  variables: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const Env = [
    ...variables.filter((variable) => /^(PGDATA|POSTGRES_(USER|PASSWORD)(_FILE)?)=/.test(variable)),
    `SKEP_STANDBY_SCRIPT=${supervisorScript}`,
  ]
  let obstacle = ''
  const onOutput = (text: string) => (obstacle = (obstacle + text).slice(0, maxTextLength))
  const process = { Cmd: callSupervisor('check'), Env }
  const exitCode = await withDeadline(env, checkMs, (deadline) =>
    withAnySignal([signal, deadline], (either) =>
      execInContainer(env, api, container, process, { signal: either, onOutput }),
    ),
  )
  if (exitCode !== 0) throw refusal(`its check ended with exit code ${exitCode}: the image needs sh and psql`)
  if (obstacle !== '') throw refusal(obstacle)
}
