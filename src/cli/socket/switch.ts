import { existsSync } from 'node:fs'
import { mkdir, readdir, rm, rmdir, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { containersShape, readResponse } from '../../worker/engine/responses.js'
import { dockerSocket, dockerSocketFdName, movedDockerSocket } from '../../model/docker-socket.js'
import { EngineConnection, readAll } from '../../worker/engine/docker/connection.js'
import { sleep } from '../../env/env.js'
import { silentLog } from '../../env/log.js'
import { systemEnv } from '../../env/system.js'
import { taskIdLabel } from '../../worker/executor/container-config.js'
import { errorText } from '../../model/errors.js'
import { usualSocket } from '../endpoint.js'
import { commandLineOf, execute, propertyOf, systemctl } from './systemd.js'
import { checkDockerd, dockerDropIn, serviceDropIn, socketUnit, unitFiles } from './units.js'

const requestTimeoutMs = 60_000
const retryMs = 500

export const isSocketOn = (): boolean => existsSync(dockerDropIn)

/**
 * Hands Docker's socket to skepd. Restarts both daemons and the containers.
 * @returns warnings for the user.
 * @throws {Error} if the host is not supported, which changes nothing, or if the switch fails, which is then undone.
 */
export async function switchOn(): Promise<readonly string[]> {
  if (!existsSync('/run/systemd/system'))
    throw new Error('this host does not run systemd: use a context instead')
  const taken = [socketUnit, serviceDropIn].find((path) => existsSync(path))
  if (taken !== undefined) throw new Error(`${taken} already exists: move it away`)
  const ofSocket = (name: string) => propertyOf('docker.socket', name)
  const warnings = checkDockerd(await commandLineOf('docker.service'), await ofSocket('Listen'))
  await checkSkepd()
  const files = unitFiles({
    user: await ofSocket('SocketUser'),
    group: await ofSocket('SocketGroup'),
    mode: await ofSocket('SocketMode'),
  })
  const containers = await standaloneContainers(dockerSocket)
  try {
    // dockerd stops first, because it needs skepd's network plugin to stop containers.
    await systemctl('stop docker.socket docker.service')
    await systemctl('stop skepd.service')
    for (const [path, text] of Object.entries(files)) {
      await mkdir(dirname(path), { recursive: true })
      await writeFile(path, text)
    }
    await systemctl('enable --no-reload skepd.socket skepd.service')
    await startDaemons()
    await untilServed(dockerSocket)
  } catch (error) {
    const failures = [...(await restoreUnits()), ...(await startContainers(containers))]
    const text = [`the switch failed, so the socket is off again: ${errorText(error)}`, ...failures].join(
      '; ',
    )
    throw new Error(text, { cause: error })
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
  const failures = [
    ...(await tryEach(async () => (containers = await standaloneContainers(movedDockerSocket)))),
    ...(await restoreUnits()),
  ]
  const unreachable = await tryEach(() => request(dockerSocket, 'GET', '/_ping'))
  if (unreachable.length > 0)
    throw new Error(`the socket is off, but ${[...unreachable, ...failures].join('; ')}`)
  return [...failures, ...(await startContainers(containers))]
}

/**
 * Lets skepd validate its settings as if it already had the socket. If it failed to start after the switch, every
 * client would hang.
 */
async function checkSkepd(): Promise<void> {
  const args = await commandLineOf('skepd.service')
  if (args.length === 0)
    throw new Error('skepd.service is not running: start it, or see "journalctl -u skepd"')
  const script = `LISTEN_PID=$$ LISTEN_FDS=1 LISTEN_FDNAMES=${dockerSocketFdName} exec "$@" --validate`
  await execute('sh', ['-c', script, 'sh', ...args])
}

/**
 * Removes Skep's systemd files and restarts both daemons.
 * @returns the errors of the steps that failed.
 */
function restoreUnits(): Promise<readonly string[]> {
  return tryEach(
    () => systemctl('stop docker.socket docker.service'),
    () => systemctl('stop skepd.socket skepd.service'),
    () => systemctl('disable --no-reload skepd.socket'),
    async () => {
      for (const path of [movedDockerSocket, socketUnit, serviceDropIn, dockerDropIn])
        await rm(path, { force: true })
      for (const folder of [dirname(serviceDropIn), dirname(dockerDropIn)])
        if (existsSync(folder) && (await readdir(folder)).length === 0) await rmdir(folder)
    },
    startDaemons,
  )
}

async function startDaemons(): Promise<void> {
  await systemctl('daemon-reload')
  // Reset the start counters, because Docker's unit allows only three starts a minute. The command fails harmlessly for
  // a unit that is not loaded.
  await tryEach(() => systemctl('reset-failed docker.service docker.socket skepd.service'))
  await systemctl('start docker.socket')
  await systemctl('start skepd.service docker.service')
}

/**
 * Waits until a request passes through skepd to the engine. skepd refuses requests while the restarted engine is still
 * slow.
 */
async function untilServed(socketPath: string): Promise<void> {
  const env = systemEnv(silentLog)
  const deadlineMs = env.monotonicMs() + requestTimeoutMs
  for (;;) {
    const [failure] = await tryEach(() => request(socketPath, 'GET', '/containers/json'))
    if (failure === undefined) return
    if (env.monotonicMs() > deadlineMs) throw new Error(failure)
    await sleep(env, retryMs)
  }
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
 * Starts containers again, because dockerd restarts only those with a restart policy.
 * @returns the errors.
 */
async function startContainers(ids: readonly string[]): Promise<readonly string[]> {
  if (ids.length === 0) return []
  // Prefer skepd's socket, because only skepd can start containers that are attached to swarm networks.
  const hasSkepd = (await propertyOf('skepd.service', 'ActiveState')) === 'active'
  const socketPath = hasSkepd && !isSocketOn() ? usualSocket(process.env) : dockerSocket
  return tryEach(
    () => untilServed(socketPath),
    ...ids.map((id) => () => request(socketPath, 'POST', `/containers/${id}/start`)),
  )
}

async function request(socketPath: string, method: 'GET' | 'POST', path: string): Promise<Buffer> {
  const response = await new EngineConnection(socketPath).send(
    { method, path },
    AbortSignal.timeout(requestTimeoutMs),
  )
  const body = await readAll(response.body)
  if (response.status >= 400) throw new Error(`${method} ${path} failed: ${body.toString().trim()}`)
  return body
}

/**
 * Runs all steps in order, and continues after a failure.
 * @returns the error messages.
 */
async function tryEach(...steps: readonly (() => Promise<unknown>)[]): Promise<readonly string[]> {
  const errors: string[] = []
  for (const step of steps) await step().catch((error: unknown) => errors.push(errorText(error)))
  return errors
}
