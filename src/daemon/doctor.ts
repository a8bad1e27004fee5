import { arch, release, type } from 'node:os'
import { missingCommands } from '../worker/dataplane/apply/probe.js'
import { HostCommandRunner } from '../worker/dataplane/apply/command-runner.js'
import { gatewayNetworkName } from '../worker/dataplane/gateway.js'
import type { NodeNetwork } from '../worker/dataplane/node-network.js'
import { replyTimeoutMs, type Facts } from '../worker/doctor/facts.js'
import { Doctor, type Gauges, type NetworkExaminer } from '../worker/doctor/index.js'
import { freeSpace, syncTime } from '../worker/doctor/measure/disk.js'
import { engineState, leftovers } from '../worker/doctor/measure/engine.js'
import { findMissedRules } from '../worker/doctor/measure/firewall.js'
import { managerLink } from '../worker/doctor/measure/managers.js'
import { findClashes, findListener } from '../worker/doctor/measure/network.js'
import { DockerEngine, type HostEngine } from '../worker/engine/index.js'
import { inTime } from '../env/deadline.js'
import type { Env } from '../env/env.js'
import { packageVersion } from '../env/package-version.js'
import { getCluster } from '../model/cluster/cluster-of.js'
import { defaultClusterPort, parseHostPort, type HostPort } from '../node/cluster-port/addresses.js'
import type { Node } from '../node/node.js'
import { countManagers, listManagers } from '../routes/manager-count.js'
import { formatAddress } from './banner.js'
import type { DaemonConfig } from './config.js'

/** Behaviour: moby daemon/cluster, defaultDataPathPort. */
const defaultDataPort = 4789

/** The components of this daemon that `skep doctor` checks. */
export interface DoctorTarget {
  readonly config: Pick<DaemonConfig, 'dataRoot' | 'listeners' | 'allowsInsecureTcp' | 'tls'>
  readonly engine: HostEngine
  /** This node's networking. Undefined if the daemon runs with the simulated engine. */
  readonly network: NodeNetwork | undefined
  readonly examiner: NetworkExaminer | undefined
  readonly node: Node
}

/** Creates the `skep doctor` checks for this daemon's engine, network and node. */
export function createDoctor(env: Env, { config, engine, network, examiner, node }: DoctorTarget): Doctor {
  const runner = new HostCommandRunner()
  const dataPath = network?.dataPath
  const url = engine instanceof DockerEngine ? `unix://${engine.known.socketPath}` : ''
  const gauges: Gauges = {
    engine: () => engineState(env, engine, url),
    leftovers: () => leftovers(engine, node.status().nodeId),
    network: async () => network && networkState(runner, network, node),
    dataPathConditions: () => Promise.resolve(dataPath?.conditions ?? []),
    async clusterPort() {
      const listenAddr = node.membership?.state.listenAddr ?? ''
      const isManager = node.membership?.identity.role === 'manager'
      const address = parseHostPort(listenAddr, defaultClusterPort) ?? {
        host: '0.0.0.0',
        port: defaultClusterPort,
      }
      return { port: address.port, isNeeded: isManager, ...(await findPortOwner(runner, 'tcp', address)) }
    },
    async dataPort() {
      if (network === undefined) return undefined
      const port = network.port ?? defaultDataPort
      const owner = await findPortOwner(runner, 'udp', { host: '0.0.0.0', port })
      return { port, isNeeded: node.membership !== undefined, ...owner }
    },
    packets: async () => examiner?.examine(),
    swarmError() {
      const { state, error } = node.status()
      return Promise.resolve(state === 'error' ? error : '')
    },
    isPaused: () => Promise.resolve(node.isPaused),
    managers() {
      const { nodeId, remoteManagers } = node.status()
      const others = remoteManagers.filter((manager) => manager.nodeId !== nodeId)
      return Promise.all(
        others.flatMap(({ addr }) => {
          const address = parseHostPort(addr, defaultClusterPort)
          return address === undefined ? [] : [managerLink(env, addr, address)]
        }),
      )
    },
    certificate: () => {
      const own = node.membership?.keys.certificate
      return Promise.resolve(
        own && { nowMs: env.nowMs(), issuedMs: own.notBeforeMs, expiresMs: own.notAfterMs },
      )
    },
    space: () => Promise.resolve(freeSpace([config.dataRoot, ...(node.disk?.engineDirectories ?? [])])),
    sync: () => syncTime(env, config.dataRoot),
    quorum: () => readQuorum(env, node),
    openListeners: () => Promise.resolve(openListeners(config)),
    backup: () => Promise.resolve(backupTimes(env, node)),
    versions: () =>
      Promise.resolve(
        [
          `skepd ${packageVersion()}`,
          engine.description,
          `${type()} ${release()} ${arch()}`,
          `Node.js ${process.versions.node}`,
        ].join(', '),
      ),
    missedRules: () => findMissedRules(runner, dataPath?.publishedPorts ?? []),
    clashes() {
      const gateway = dataPath?.gateway
      const overlays = dataPath?.networks() ?? []
      return findClashes(runner, [
        ...overlays,
        ...(gateway ? [{ ...gateway, name: gatewayNetworkName }] : []),
      ])
    },
  }
  return new Doctor(env, gauges, () => dataPath?.networks().map(({ id }) => id) ?? [])
}

async function findPortOwner(runner: HostCommandRunner, protocol: 'tcp' | 'udp', address: HostPort) {
  const owner = await findListener(runner, protocol, address)
  return owner && { owner }
}

async function networkState(
  runner: HostCommandRunner,
  network: NodeNetwork,
  node: Node,
): Promise<Facts['network']> {
  const { problem, cause } = { ...node.dataPath, ...network.description }
  const missing = await missingCommands(runner)
  return {
    missingPackages: [...new Set(missing.values())],
    ...(problem !== undefined && { problem }),
    isUntried: cause === 'untried',
    failures: network.dataPath?.failures.map(({ what }) => what) ?? [],
  }
}

async function readQuorum(env: Env, node: Node): Promise<Facts['quorum']> {
  const manager = node.localManager()
  if (manager === undefined) return undefined
  const leading = node.manager().then(
    () => true,
    () => false,
  )
  const hasLeader = (await inTime(env, replyTimeoutMs, leading)) === true
  const managers = listManagers(manager).map(({ node: { id, description }, status }) => ({
    name: description?.Hostname ?? id,
    ...status,
  }))
  const reachable = managers.filter(({ reachability }) => reachability === 'reachable')
  return {
    ...countManagers(manager),
    hasLeader,
    silent: managers.filter((manager) => !reachable.includes(manager)).map(({ name }) => name),
    lags: new Map(reachable.flatMap(({ name, lag }) => (lag === undefined ? [] : [[name, lag] as const]))),
  }
}

function backupTimes(env: Env, node: Node): Facts['backup'] {
  const manager = node.localManager()
  const cluster = manager && getCluster(manager.view)
  if (cluster === undefined) return undefined
  const { createdAtMs: swarmCreatedMs, lastBackupMs: lastMs } = cluster
  return { nowMs: env.nowMs(), swarmCreatedMs, ...(lastMs !== undefined && { lastMs }) }
}

function openListeners({ listeners, tls, allowsInsecureTcp }: DoctorTarget['config']): readonly string[] {
  if (tls?.clientCa !== undefined || !allowsInsecureTcp) return []
  return listeners.filter((listener) => listener.kind === 'tcp').map(formatAddress)
}
