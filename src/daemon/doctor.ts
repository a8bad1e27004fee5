import { arch, release, type } from 'node:os'
import { missingCommands } from '../worker/dataplane/apply/probe.js'
import { HostCommandRunner } from '../worker/dataplane/apply/command-runner.js'
import { gatewayNetworkName } from '../worker/dataplane/gateway.js'
import type { NodeNetwork } from '../worker/dataplane/node-network.js'
import { replyTimeoutMs, type Facts } from '../worker/doctor/facts.js'
import { Doctor, type Gauges, type NetworkExaminer, type RefusedUpdates } from '../worker/doctor/index.js'
import { readBootFacts } from '../worker/doctor/measure/boot.js'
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
import { hasTunnels } from '../model/networks/encryption.js'
import { getTunnelPort } from '../model/networks/tunnel-port.js'
import { hasEncryptedPeers } from '../worker/dataplane/encryption/peers.js'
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
  readonly refusedUpdates: RefusedUpdates
}

/**
 * Connects the checks of `skep doctor` to this daemon's engine, network and node. Each entry of `gauges` measures one
 * fact about this node, and the `Doctor` judges the results.
 */
export function createDoctor(
  env: Env,
  { config, engine, network, examiner, node, refusedUpdates }: DoctorTarget,
): Doctor {
  const runner = new HostCommandRunner()
  const dataPath = network?.dataPath
  const url = engine instanceof DockerEngine ? `unix://${engine.known.socketPath}` : ''
  const gauges: Gauges = {
    engine: () => engineState(env, engine, url),
    leftovers: () => leftovers(engine, node.status().nodeId),
    refusedUpdates: () => Promise.resolve(refusedUpdates.list()),
    network: async () => network && readNetworkState(runner, network, node),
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
    async tunnelPort() {
      const tables = network?.tables
      // With peers, the tunnel itself reports a port that it cannot have.
      if (!hasTunnels(tables?.encryption) || hasEncryptedPeers(tables)) return undefined
      const port = getTunnelPort(tables)
      return { port, isNeeded: false, ...(await findPortOwner(runner, 'udp', { host: '0.0.0.0', port })) }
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
      const links = []
      for (const { addr } of others) {
        const address = parseHostPort(addr, defaultClusterPort)
        if (address !== undefined) links.push(managerLink(env, addr, address))
      }
      return Promise.all(links)
    },
    async certificate() {
      const certificate = node.membership?.keys.certificate
      if (certificate === undefined) return undefined
      return { nowMs: env.nowMs(), issuedMs: certificate.notBeforeMs, expiresMs: certificate.notAfterMs }
    },
    space: () => Promise.resolve(freeSpace([config.dataRoot, ...(node.disk?.engineDirectories ?? [])])),
    sync: () => syncTime(env, config.dataRoot),
    quorum: () => readQuorum(env, node),
    openListeners: () => Promise.resolve(listInsecureListeners(config)),
    boot: async () => network && readBootFacts(env.nowMs()),
    backup: () => Promise.resolve(readBackupTimes(env, node)),
    versions: () => Promise.resolve(describeVersions(engine)),
    missedRules: () => Promise.resolve(findMissedRules(dataPath?.publishedPorts ?? [])),
    clashes() {
      const gateway = dataPath?.gateway
      const overlays = dataPath?.networks() ?? []
      const networks = [...overlays, ...(gateway ? [{ ...gateway, name: gatewayNetworkName }] : [])]
      return findClashes(runner, networks, gateway)
    },
  }
  return new Doctor(env, gauges, () => dataPath?.networks().map(({ id }) => id) ?? [])
}

function describeVersions(engine: HostEngine): string {
  const system = `${type()} ${release()} ${arch()}`
  return `skepd ${packageVersion()}, ${engine.description}, ${system}, Node.js ${process.versions.node}`
}

async function findPortOwner(runner: HostCommandRunner, protocol: 'tcp' | 'udp', address: HostPort) {
  const owner = await findListener(runner, protocol, address)
  return owner && { owner }
}

async function readNetworkState(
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
  const silent: string[] = []
  const behind: string[] = []
  const lags = new Map<string, number>()
  for (const { node: member, status } of listManagers(manager)) {
    const name = member.description?.Hostname ?? member.id
    if (status.reachability !== 'reachable') silent.push(name)
    else if (status.lag !== undefined) lags.set(name, status.lag)
    if (status.reachability === 'reachable' && status.isBehind === true) behind.push(name)
  }
  return { ...countManagers(manager), hasLeader, silent, behind, lags }
}

function readBackupTimes(env: Env, node: Node): Facts['backup'] {
  const manager = node.localManager()
  const cluster = manager && getCluster(manager.view)
  if (cluster === undefined) return undefined
  const { createdAtMs: swarmCreatedMs, lastBackupMs: lastMs } = cluster
  return { nowMs: env.nowMs(), swarmCreatedMs, ...(lastMs !== undefined && { lastMs }) }
}

function listInsecureListeners({
  listeners,
  tls,
  allowsInsecureTcp,
}: DoctorTarget['config']): readonly string[] {
  if (tls?.clientCa !== undefined || !allowsInsecureTcp) return []
  return listeners.filter((listener) => listener.kind === 'tcp').map(formatAddress)
}
