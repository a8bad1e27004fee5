// Implements `skep socket on` and `off`. With `on`, skepd listens on /var/run/docker.sock and dockerd on another
// socket, so that unmodified Docker clients reach the swarm. The switch changes systemd units and restarts both
// daemons.
import { DockerClient } from '../../client/client.js'
import { containersShape } from '../../client/responses.js'
import { readResponse } from '../../client/transport.js'
import { dockerSocket, movedDockerSocket } from '../../model/services/docker-socket.js'
import { engineConnection } from '../../client/connection.js'
import { taskIdLabel } from '../../worker/executor/container-config.js'
import { errorText } from '../../model/errors.js'
import { findDefaultSocket } from '../../client/endpoint.js'
import {
  checkHost,
  installUnits,
  isSocketOn,
  removeUnits,
  socketAccess,
  startDaemons,
  stopDaemons,
  tryEach,
} from '../../systemd/daemons.js'
import { isActive } from '../../systemd/systemd.js'
import { startDeadline } from '../deploy/timeout.js'

const requestTimeoutMs = 60_000

/**
 * Hands Docker's socket to skepd. Restarts both daemons and the containers.
 * @returns warnings for the user.
 * @throws {Error} if the host is not supported, which changes nothing, or if the switch fails, which is then undone.
 */
export async function switchOn(): Promise<readonly string[]> {
  const warnings = await checkHost()
  const access = await socketAccess()
  const containers = await standaloneContainers(dockerSocket)
  try {
    await stopDaemons()
    await installUnits(access)
    await startDaemons()
    await untilServed(dockerSocket)
  } catch (error) {
    const failures = [...(await restoreUnits()), ...(await startContainers(containers))]
    const reason = `the switch failed, so the socket is off again: ${errorText(error)}`
    throw new Error([reason, ...failures].join('; '), { cause: error })
  }
  return [...warnings, ...(await startContainers(containers))]
}

/**
 * Hands the socket back to dockerd. This works even if skepd cannot start.
 * @returns warnings about the steps that failed.
 * @throws {Error} if dockerd does not respond afterwards.
 */
export async function switchOff(): Promise<readonly string[]> {
  let containers: readonly string[] = []
  const listFailures = await tryEach(async () => {
    containers = await standaloneContainers(movedDockerSocket)
  })
  const failures = [...listFailures, ...(await restoreUnits())]
  const unreachable = await tryEach(() => request(dockerSocket, 'GET', '/_ping'))
  if (unreachable.length > 0)
    throw new Error(`the socket is off, but ${[...unreachable, ...failures].join('; ')}`)
  return [...failures, ...(await startContainers(containers))]
}

/**
 * Removes Skep's systemd files and restarts both daemons.
 * @returns the errors of the steps that failed.
 */
async function restoreUnits(): Promise<readonly string[]> {
  return [...(await removeUnits()), ...(await tryEach(startDaemons))]
}

/**
 * Waits until an API request on the socket succeeds. Just after a restart, the engine may respond so slowly that skepd
 * refuses requests.
 */
function untilServed(socketPath: string): Promise<Buffer> {
  const list = () => request(socketPath, 'GET', '/containers/json')
  return startDeadline(requestTimeoutMs).ask(list, () => undefined)
}

/**
 * Returns the IDs of the running containers that are not tasks, oldest first. Tasks need no restart, because the swarm
 * replaces them.
 */
async function standaloneContainers(socketPath: string): Promise<readonly string[]> {
  const body = await request(socketPath, 'GET', '/containers/json')
  return readResponse(containersShape, 'GET /containers/json', body)
    .filter(({ Labels }) => Labels?.[taskIdLabel] === undefined)
    .map(({ Id }) => Id)
    .toReversed()
}

/**
 * Starts the given containers after dockerd has restarted. dockerd itself restarts only those with a restart policy.
 * @returns an error message for each step that failed.
 */
async function startContainers(ids: readonly string[]): Promise<readonly string[]> {
  if (ids.length === 0) return []
  // Prefer skepd's socket, because only skepd can start containers that are attached to swarm networks.
  const hasSkepd = await isActive('skepd.service')
  const socketPath = hasSkepd && !isSocketOn() ? findDefaultSocket(process.env) : dockerSocket
  return tryEach(
    () => untilServed(socketPath),
    ...ids.map((id) => () => request(socketPath, 'POST', `/containers/${id}/start`)),
  )
}

function request(socketPath: string, method: 'GET' | 'POST', path: string): Promise<Buffer> {
  const signal = AbortSignal.timeout(requestTimeoutMs)
  return new DockerClient(engineConnection(socketPath)).send(method, path, { signal })
}
