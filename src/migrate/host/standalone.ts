// A migration restarts the container engine, both when it switches to Skep and when it is undone. This file stops the
// host's standalone containers (those that are not swarm tasks) beforehand, and starts them again afterwards, with
// their restart policies and swarm networks.
import Type, { type Static } from 'typebox'
import { sleep, type Env } from '../../env/env.js'
import { Shape } from '../../model/validation/shape.js'
import { argv, quoteCommand } from '../../model/text/shell.js'
import type { Spec } from '../../model/spec/index.js'
import { stringMap } from '../../model/spec/schema.js'
import { chosenSettings, getEndpointRequest } from '../../node/attachments/requests.js'
import { tolerating } from '../../client/client.js'
import { EndpointSchema } from '../../client/responses.js'
import { swarmNetworkIdLabel } from '../../worker/engine/swarm-networks.js'
import { taskIdLabel } from '../../worker/executor/container-config.js'
import { userSource } from '../../worker/executor/socket-mounts/sources.js'
import { warnIfRefused, type DockerApi } from '../docker-api.js'
import type { Inventory } from '../protocol.js'
import { listContainers, listNetworks } from './containers.js'

const text = Type.String()
const texts = Type.Array(text)
const RestartPolicySchema = Type.Partial(Type.Object({ Name: text, MaximumRetryCount: Type.Integer() }))
const InspectedEndpointSchema = Type.Partial(
  Type.Object({ EndpointID: text, Aliases: texts, Links: texts, DriverOpts: stringMap() }),
)

const InspectSchema = Type.Object({
  State: Type.Object({ Status: text, ExitCode: Type.Integer() }),
  HostConfig: Type.Partial(
    Type.Object({
      AutoRemove: Type.Boolean(),
      NetworkMode: text,
      PidMode: text,
      IpcMode: text,
      RestartPolicy: RestartPolicySchema,
    }),
  ),
  NetworkSettings: Type.Object({
    // Not `Type.Record`, because the decoder drops nulls only below `additionalProperties`.
    Networks: Type.Optional(
      Type.Unsafe<Record<string, Static<typeof InspectedEndpointSchema>>>({
        type: 'object',
        additionalProperties: InspectedEndpointSchema,
      }),
    ),
  }),
})
const inspectShape = new Shape(InspectSchema)
type Inspected = Static<typeof InspectSchema>

/**
 * The settings of a container that the migration changes temporarily. The host keeps them in its journal, to restore
 * them.
 */
export const StandaloneSchema = Type.Object({
  id: text,
  name: text,
  /** True if the container must be started again: it ran before the migration, and can run afterwards. */
  returns: Type.Boolean(),
  /** True if it is in a swarm network, or shares a namespace with a container that is. */
  needsSwarm: Type.Boolean(),
  /** The user's settings for each swarm network, by the network's name. */
  networks: Type.Record(text, EndpointSchema),
  /** Absent if the engine never restarts it. */
  restartPolicy: Type.Optional(RestartPolicySchema),
})
export type Standalone = Spec<typeof StandaloneSchema>

interface StandaloneSurvey extends Pick<Inventory, 'lostContainers' | 'attachedContainers'> {
  /** Oldest first. Includes stopped containers. */
  readonly containers: readonly Standalone[]
}

/** A container in a crash loop spends most of its time in the state `restarting`. */
const liveStates = ['running', 'restarting', 'paused']

const inspect = (engine: DockerApi, id: string) =>
  tolerating([404], engine.get(`/containers/${id}/json`, inspectShape))

const listStandalone = async (engine: DockerApi, status: readonly string[]) =>
  (await listContainers(engine, { status }))
    .filter(({ Labels }) => Labels?.[taskIdLabel] === undefined)
    .reverse()

/**
 * Lists a container's network endpoints. `request` is set on the endpoints that Skep made. Their `key` may differ from
 * the swarm network's name, which is in `network`.
 */
const listEndpoints = ({ NetworkSettings: { Networks = {} } }: Inspected) =>
  Object.entries(Networks).map(([key, endpoint]) => {
    const request = getEndpointRequest(endpoint)
    return { key, endpoint, request, network: request?.network ?? key }
  })

/** Finds the standalone containers, and decides which of them run again after the migration. */
export async function surveyStandalone(engine: DockerApi): Promise<StandaloneSurvey> {
  const networks = await listNetworks(engine)
  const ofDocker = networks.filter(({ Scope }) => Scope === 'swarm')
  // An engine has a swarm network only while a container uses it, so every unknown name counts as one.
  const isLocal = (name: string) =>
    networks.some(
      ({ Name, Scope, Labels }) =>
        Name === name && Scope !== 'swarm' && Labels?.[swarmNetworkIdLabel] === undefined,
    )
  const containers = new Map<string, Standalone>()
  const lostContainers: Inventory['lostContainers'][number][] = []
  for (const listed of await listStandalone(engine, [...liveStates, 'created', 'exited'])) {
    const { Id: id, Names, State, Mounts = [] } = listed
    const inspected = await inspect(engine, id)
    if (inspected === undefined) continue
    const { AutoRemove, NetworkMode = 'default', PidMode, IpcMode, RestartPolicy = {} } = inspected.HostConfig
    // The containers whose namespaces this one shares. They are always older, so they come earlier in the list.
    const owners = [NetworkMode, PidMode, IpcMode]
      .flatMap((mode = '') => /^container:(.+)/.exec(mode)?.[1] ?? [])
      .map((ownerId) => containers.get(ownerId))
    const endpoints = listEndpoints(inspected).filter(({ key }) => !isLocal(key))

    /** Says why the container cannot run again after the migration, if so. */
    function explainLoss(): string | undefined {
      if (AutoRemove === true)
        return 'it was started with --rm, so Docker deletes it and its anonymous volumes'
      if (Mounts.some(({ Source = '' }) => userSource(Source) !== Source))
        return "it mounts Skep's socket. Create it again afterwards"
      const joined = ofDocker.filter(({ Name }) => endpoints.some(({ key }) => key === Name))
      if (joined.some(({ Id, Name }) => NetworkMode !== Name && Id.startsWith(NetworkMode)))
        return 'it names a swarm network by its ID. Create it again afterwards'
      if (owners.some((owner) => owner?.returns !== true))
        return 'it shares a namespace with a container that does not return. Create it again afterwards'
      if (State === 'paused') return 'it is paused. Start it afterwards'
      return undefined
    }

    const reason = explainLoss()
    const name = Names[0]?.slice(1) ?? id
    const isLive = liveStates.includes(State)
    if (isLive && reason !== undefined) lostContainers.push({ name, reason })
    containers.set(id, {
      id,
      name,
      returns: isLive && reason === undefined,
      needsSwarm: endpoints.length > 0 || owners.some((owner) => owner?.needsSwarm),
      networks: Object.fromEntries(
        endpoints.map(({ network, endpoint, request }) => [
          network,
          request?.settings ?? chosenSettings(endpoint),
        ]),
      ),
      ...((RestartPolicy.Name || 'no') !== 'no' && { restartPolicy: RestartPolicy }),
    })
  }
  const attachedContainers = [...containers.values()]
    .filter(({ returns, needsSwarm }) => returns && needsSwarm)
    .map(({ name, networks }) => ({ name, networks: Object.keys(networks) }))
  return { containers: [...containers.values()], lostContainers, attachedContainers }
}

/**
 * Merges a new survey into the saved one. The saved settings win, because an interrupted step may already have stopped
 * a container or changed its restart policy.
 */
export function mergeStandalone(
  saved: readonly Standalone[],
  surveyed: readonly Standalone[],
): readonly Standalone[] {
  return surveyed.map((container) => {
    const before = saved.find(({ id }) => id === container.id) ?? container
    return {
      ...container,
      ...before,
      returns: before.returns || container.returns,
      needsSwarm: before.needsSwarm || container.needsSwarm,
      networks: { ...before.networks, ...container.networks },
    }
  })
}

/**
 * Stops the containers, each with its own stop timeout, and suspends their restart policies. Otherwise the engine would
 * start them before their networks exist. With `always` or `on-failure`, it would even start those that a user stopped.
 */
export async function suspendStandalone(engine: DockerApi, containers: readonly Standalone[]): Promise<void> {
  const suspend = async ({ id, restartPolicy }: Standalone) => {
    await tolerating([404], engine.send('POST', `/containers/${id}/stop`))
    if (restartPolicy !== undefined) await setRestartPolicy(engine, id, { Name: 'no' })
  }
  await Promise.all(containers.map(suspend))
}

const setRestartPolicy = (engine: DockerApi, id: string, RestartPolicy: Static<typeof RestartPolicySchema>) =>
  tolerating([404], engine.send('POST', `/containers/${id}/update`, { RestartPolicy }))

/**
 * Gives a container its restart policy and its swarm networks back, and starts it if it returns.
 * @param swarm the daemon that runs the swarm now, and so can connect the container.
 * @throws {DaemonError} if a daemon refuses.
 */
export async function resumeStandalone(
  engine: DockerApi,
  swarm: DockerApi,
  { id, returns, needsSwarm, networks, restartPolicy }: Standalone,
): Promise<void> {
  const inspected = await inspect(engine, id)
  if (inspected === undefined) return
  if (restartPolicy !== undefined) await setRestartPolicy(engine, id, restartPolicy)
  const missing = new Map(Object.entries(networks))
  for (const { key, network, request } of listEndpoints(inspected)) {
    // Docker's swarm cannot use an endpoint that Skep made: it has a fixed address, and the ID of a removed network.
    if (request !== undefined && swarm === engine)
      await engine.send('POST', `/networks/${key}/disconnect`, { Container: id, Force: true })
    else missing.delete(network)
  }
  for (const [network, EndpointConfig] of missing)
    await swarm.send('POST', `/networks/${network}/connect`, { Container: id, EndpointConfig })
  if (returns) await (needsSwarm ? swarm : engine).send('POST', `/containers/${id}/start`)
}

/** How long a host waits for the swarm to connect its containers: the managers may still be electing a leader. */
const attachTimeoutMs = 30_000
/**
 * How often each container is still retried after `attachTimeoutMs`. dockerd can take 20 s to refuse, so few attempts
 * fit into that timeout.
 */
const lateRetries = 3
const retryMs = 250

/** Calls `resumeStandalone` for one container after the other, and retries those that need the swarm. */
export async function resumeInOrder(
  env: Env,
  engine: DockerApi,
  swarm: DockerApi,
  containers: readonly Standalone[],
): Promise<{ readonly running: readonly Standalone[]; readonly warnings: readonly string[] }> {
  const untilMs = env.monotonicMs() + attachTimeoutMs
  const resume = async (container: Standalone, retries: number): Promise<readonly string[]> => {
    const request = resumeStandalone(engine, swarm, container)
    const warnings = await warnIfRefused(`container ${container.name} could not be restored`, request)
    if (warnings.length === 0 || retries === 0) return warnings
    await sleep(env, retryMs)
    return resume(container, env.monotonicMs() > untilMs ? retries - 1 : retries)
  }
  const running: Standalone[] = []
  const warnings: string[] = []
  for (const container of containers) {
    const failures = await resume(container, container.needsSwarm ? lateRetries : 0)
    warnings.push(...failures)
    if (container.returns && failures.length === 0) running.push(container)
  }
  return { running, warnings }
}

/** Returns warnings if a container that was started again does not run, or lacks one of its swarm networks. */
export async function checkStandalone(
  engine: DockerApi,
  { id, name, networks }: Standalone,
): Promise<readonly string[]> {
  const inspected = await inspect(engine, id)
  if (inspected === undefined) return [`container ${name} was removed`]
  const { Status, ExitCode } = inspected.State
  if (Status !== 'running')
    return [
      `container ${name} started, but has exited with code ${ExitCode}: see ${quoteCommand(argv('docker logs', name))}`,
    ]
  const connected = listEndpoints(inspected).filter(({ endpoint }) => endpoint.EndpointID)
  return Object.keys(networks)
    .filter((network) => !connected.some((endpoint) => endpoint.network === network))
    .map(
      (network) =>
        `container ${name} lacks a network: run ${quoteCommand(argv('docker network connect', network, name))}`,
    )
}
