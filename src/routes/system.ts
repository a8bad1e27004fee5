import type { FastifyInstance, FastifyReply } from 'fastify'
import { listNetworksShortOfAddresses } from '../manager/allocator/address-use.js'
import { getCluster } from '../model/cluster/cluster-of.js'
import type { Backend, DaemonFacts, SwarmBackend } from './backend.js'
import type { RouteContext } from './context.js'
import { omitEmpty } from './convert/meta.js'
import { toClusterInfo, unknownCluster } from './convert/swarm.js'
import { sendUnchecked } from './http/response.js'
import { parseBody, readLatestResponse } from './http/engine.js'
import { maxApiVersion, minApiVersion } from './http/versions.js'
import { systemOperations as operations } from './schema/system.js'
import type { NodeStatus } from '../node/status.js'
import { serve } from './serve.js'
import { noteInfoRequest, notePing } from './stack-deploy.js'

type Json = Readonly<Record<string, unknown>>

/** `/_ping`, `/version`, `/info`. Behaviour: moby daemon/server/router/system. */
export function registerSystemRoutes(app: FastifyInstance, { backend }: RouteContext): void {
  serve(app, operations.ping, (request, reply) => {
    notePing(request)
    return setPingHeaders(backend, reply).send(Buffer.from('OK'))
  })

  serve(app, operations.pingHead, (request, reply) => {
    notePing(request)
    reply.raw.setHeader('Content-Length', '0')
    return setPingHeaders(backend, reply).send()
  })

  serve(app, operations.version, async ({ access }, reply) =>
    sendUnchecked(reply, await version(backend, access.role !== 'discover')),
  )

  serve(app, operations.info, async (request, reply) => {
    const { access, query } = request
    noteInfoRequest(request)
    const { swarm, daemon } = backend
    // A user with the role `view` or `deploy` gets only what Docker's CLI needs to deploy a stack. The rest describes
    // the host or other stacks.
    if (access.restriction !== undefined)
      return sendUnchecked(reply, buildBriefInfo(daemon, buildNodeInfo(swarm.status())))
    if (!query.skipEngine) return sendUnchecked(reply, await info(backend))
    await swarm.settled()
    return sendUnchecked(reply, buildBriefInfo(daemon, buildSwarmInfo(swarm)))
  })
}

function setPingHeaders({ engine, swarm }: Backend, reply: FastifyReply): FastifyReply {
  const { raw } = reply
  raw.setHeader('Content-Type', 'text/plain; charset=utf-8')
  raw.setHeader('Cache-Control', 'no-cache, no-store, must-revalidate')
  raw.setHeader('Pragma', 'no-cache')
  raw.setHeader('Builder-Version', engine.builderVersion)
  raw.setHeader('Swarm', swarmHeader(swarm.status()))
  return reply
}

function swarmHeader({ state, controlAvailable }: NodeStatus): string {
  if (state !== 'active') return state
  return controlAvailable ? 'active/manager' : 'active/worker'
}

async function version({ engine, daemon }: Backend, asksEngine: boolean): Promise<Json> {
  const latest = asksEngine ? await readLatestResponse(engine, '/version') : undefined
  const response =
    latest === undefined ? { Version: daemon.version, Os: 'linux' } : (parseBody(latest) as Json)
  const versions = { ApiVersion: maxApiVersion, MinAPIVersion: minApiVersion }
  const engineComponents = Array.isArray(response.Components) ? (response.Components as readonly Json[]) : []
  const components = engineComponents.map((component) => {
    if (component.Name !== 'Engine') return component
    return { ...component, Details: { ...(component.Details as Json | undefined), ...versions } }
  })
  components.push({ Name: 'Skep', Version: daemon.version, Details: { GitCommit: daemon.gitCommit } })
  return {
    ...response,
    Platform: { Name: `Skep ${daemon.version}` },
    Components: components,
    ...versions,
  }
}

async function info({ engine, swarm, daemon }: Backend): Promise<Json> {
  const latest = await readLatestResponse(engine, '/info')
  // Wait for the node only after the engine's response, because a node that retries its start can become `pending`
  // again while the engine responds.
  await swarm.settled()
  const swarmSection = buildSwarmInfo(swarm)
  const response = latest === undefined ? buildPlaceholderInfo(daemon) : (parseBody(latest) as Json)
  const { Swarm: _engines, Warnings: engineWarnings, ...rest } = response
  const warnings = Array.isArray(engineWarnings) ? [...(engineWarnings as readonly string[])] : []
  if (latest === undefined) {
    warnings.push(`WARNING: the container engine cannot be reached: ${engine.description}`)
  } else if (latest.isOld) {
    warnings.push(
      `WARNING: the container engine is slow to answer, so its part may be out of date: ${engine.description}`,
    )
  }
  warnings.push(...(swarmSection.Warnings ?? []))
  const engineLabels = Array.isArray(rest.Labels) ? (rest.Labels as readonly string[]) : []
  return {
    ...rest,
    Name: daemon.hostname,
    Labels: [...new Set([...engineLabels, ...daemon.labels])],
    Debug: daemon.debug || rest.Debug === true,
    Swarm: swarmSection,
    Warnings: warnings.length === 0 ? null : warnings,
  }
}

function buildBriefInfo(daemon: DaemonFacts, Swarm: Json): Json {
  return {
    ...buildPlaceholderInfo(daemon),
    DockerRootDir: '',
    Name: daemon.hostname,
    Labels: [],
    Debug: false,
    Swarm,
    Warnings: null,
  }
}

/** Placeholder values for the engine's part of `/info`, used while the engine is unreachable. */
function buildPlaceholderInfo({ version, dataRoot }: DaemonFacts): Json {
  return {
    ID: '',
    Containers: 0,
    ContainersRunning: 0,
    ContainersPaused: 0,
    ContainersStopped: 0,
    Images: 0,
    Driver: '',
    Plugins: { Volume: null, Network: null, Authorization: null, Log: null },
    ServerVersion: version,
    OSType: 'linux',
    Architecture: '',
    OperatingSystem: '',
    KernelVersion: '',
    NCPU: 0,
    MemTotal: 0,
    DockerRootDir: dataRoot,
    LoggingDriver: '',
    DefaultRuntime: '',
    SecurityOptions: null,
  }
}

const twoManagersWarning =
  'WARNING: Running Swarm in a two-manager configuration. This configuration provides\n' +
  '         no fault tolerance, and poses a high risk to lose control over the cluster.\n' +
  '         Refer to https://docs.docker.com/engine/swarm/admin_guide/ to configure the\n' +
  '         Swarm for fault-tolerance.'

/** Builds the `Swarm` section of `/info`. Behaviour: moby daemon/cluster/swarm.go, Info. */
function buildSwarmInfo(swarm: SwarmBackend): Json & { readonly Warnings?: readonly string[] } {
  const status = swarm.status()
  const manager = status.controlAvailable ? swarm.localManager() : undefined
  const start = buildNodeInfo(status)
  const cluster = manager && getCluster(manager.view)
  if (manager === undefined || cluster === undefined || status.error !== '')
    return { ...start, ...omitEmpty({ Cluster: manager && unknownCluster, Warnings: status.warnings }) }
  const managers = manager.view.nodes.list().filter(({ role }) => role === 'manager').length
  const warnings = [...status.warnings]
  if (managers === 2) warnings.push(twoManagersWarning)
  for (const { spec } of listNetworksShortOfAddresses(manager.view)) {
    warnings.push(
      `WARNING: network ${spec.Name} has less than a tenth of its addresses left. Move services to a larger network.`,
    )
  }
  const counts = { Nodes: manager.view.nodes.size, Managers: managers }
  return {
    ...start,
    ...omitEmpty({ ...counts, Cluster: toClusterInfo(cluster, manager), Warnings: warnings }),
  }
}

function buildNodeInfo(status: NodeStatus): Json {
  const remoteManagers = status.remoteManagers.map(({ nodeId = '', addr }) => ({
    NodeID: nodeId,
    Addr: addr,
  }))
  return {
    NodeID: status.nodeId ?? '',
    NodeAddr: status.nodeAddr,
    LocalNodeState: status.state,
    ControlAvailable: status.controlAvailable,
    Error: status.error,
    RemoteManagers: remoteManagers.length === 0 ? null : remoteManagers,
  }
}
