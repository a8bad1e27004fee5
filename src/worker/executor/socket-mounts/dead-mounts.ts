import { readFile } from 'node:fs/promises'
import { containerShape, containersShape, readResponse } from '../../engine/responses.js'
import type { HostEngine } from '../../engine/index.js'
import type { Env } from '../../../env/env.js'
import { taskIdLabel } from '../container-config.js'
import { mountsRelay, relaySocket } from './sources.js'

/**
 * Restarts containers whose bind-mounted Docker API socket is dead, because only a restart refreshes a mount. This
 * happens if the relay behind the socket is killed, or if the engine starts before skepd after a reboot. A standalone
 * container without a restart policy may not be safe to run twice, so it only gets a warning in the log.
 * @throws {SwarmError} if the engine is down, or a container is removed meanwhile.
 */
export async function renewDeadMounts(env: Env, engine: HostEngine): Promise<void> {
  const get = async (path: string) => (await engine.call({ method: 'GET', path })).body
  for (const listed of readResponse(containersShape, 'GET /containers/json', await get('/containers/json'))) {
    if (!mountsRelay(listed)) continue
    const path = `/containers/${listed.Id}`
    const { State, HostConfig } = readResponse(containerShape, `GET ${path}/json`, await get(`${path}/json`))
    if (!(await hasDeadMount(State.Pid))) continue
    const fields = { container: listed.Id }
    const isTask = listed.Labels?.[taskIdLabel] !== undefined
    if (!isTask && (HostConfig?.RestartPolicy?.Name || 'no') === 'no') {
      env.log.warn(fields, 'a container has lost its API socket; run "docker restart" on it')
      continue
    }
    env.log.warn(fields, 'a container has lost its API socket; restarting it')
    // A task's container must not be restarted in place. Kill it instead, so that a new task replaces it.
    const { status, body } = await engine.call({
      method: 'POST',
      path: `${path}/${isTask ? 'kill' : 'restart'}`,
    })
    if (status >= 400) env.log.error({ ...fields, err: body.toString() }, 'could not restart the container')
  }
}

async function hasDeadMount(pid: number): Promise<boolean> {
  try {
    return (await readFile(`/proc/${pid}/mountinfo`, 'utf8')).includes(`/${relaySocket}//deleted `)
  } catch (error) {
    // The container has exited.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false
    throw error
  }
}
