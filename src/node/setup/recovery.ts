// Helpers for disaster recovery, which makes one manager the only manager of its swarm: after a lost quorum (`docker
// swarm init --force-new-cluster`), or from a backup. `Node` runs these operations.

import { isDeepStrictEqual } from 'node:util'
import type { Env } from '../../env/env.js'
import type { NetworkInterface } from '../../env/io.js'
import { getCluster } from '../../model/cluster/cluster-of.js'
import { SwarmError } from '../../model/errors.js'
import { mergedSwarmSpec } from '../../model/cluster/cluster-defaults.js'
import { predefinedNetworkLabel } from '../../model/objects.js'
import type { SwarmInitRequest } from '../../model/spec/index.js'
import type { Manager } from '../../manager/manager.js'
import { defaultClusterPort, formatHostPort, parseHostPort } from '../cluster-port/addresses.js'
import type { InitPlan } from './init-request.js'
import type { SavedNodeState } from '../membership/state-file.js'
import type { Membership } from '../membership/membership.js'
import { errorWithRemedies, option } from '../../model/problems/remedies.js'

const anyHost = '0.0.0.0'

/** A node's addresses, as saved in its state file. */
export type NodeAddresses = Pick<
  SavedNodeState,
  'listenAddr' | 'advertiseAddr' | 'dataPathAddr' | 'localAddr' | 'advertiseFrom'
>

export interface RecoverRequest {
  /** Recover even if the swarm has a leader. */
  readonly force: boolean
  /** If this and `advertiseAddr` are empty, the manager keeps its current addresses. */
  readonly listenAddr: string
  readonly advertiseAddr: string
}

export interface BackupRequest {
  /** The key (`SWMKEY-1-…`) to encrypt the backup with, used only if the swarm has no unlock key. May be empty. */
  readonly unlockKey: string
  /** Back up this manager's data as it is, without first catching up with the leader. */
  readonly stale: boolean
  /** Use `unlockKey` even if the swarm has its own. */
  readonly ignoresAutolock?: boolean
}

/** The addresses for the restored manager. An address left empty is taken from the backup. */
export type RestoreRequest = Pick<RecoverRequest, 'listenAddr' | 'advertiseAddr'>

export interface Recovered {
  readonly nodeId: string
  readonly advertiseAddr: string
  /** The nodes that were the other managers before the recovery. They are workers until they join again. */
  readonly formerManagers: readonly { readonly nodeId: string; readonly hostname: string }[]
  readonly nodes: number
  readonly services: number
  readonly secrets: number
  readonly configs: number
  readonly networks: number
}

/**
 * Returns the addresses for a manager restored from a backup. Addresses in the request take precedence. Otherwise the
 * ones in the backup are used, provided that they belong to this machine.
 * @throws {SwarmError} InvalidArgument if no advertise address is given and the one in the backup is not local.
 */
export function chooseRestoredAddresses(
  state: NodeAddresses,
  { listenAddr, advertiseAddr }: RestoreRequest,
  interfaces: readonly NetworkInterface[],
) {
  const isHere = (addr: string) => {
    const { host = '' } = parseHostPort(addr, defaultClusterPort) ?? {}
    return (
      host === anyHost ||
      host.startsWith('127.') ||
      interfaces.some(({ name, addresses }) => name === host || addresses.includes(host))
    )
  }
  if (advertiseAddr === '' && !isHere(state.advertiseAddr)) {
    throw errorWithRemedies(
      'InvalidArgument',
    )`the backed-up manager had the address ${state.advertiseAddr}, which this machine does not have: set ${option('advertiseAddr')} to one of its addresses`
  }
  const port = parseHostPort(state.listenAddr, defaultClusterPort)?.port ?? defaultClusterPort
  const listenHere = isHere(state.listenAddr) ? state.listenAddr : formatHostPort({ host: anyHost, port })
  return {
    listenAddr: listenAddr === '' ? listenHere : listenAddr,
    advertiseAddr: advertiseAddr === '' ? state.advertiseAddr : advertiseAddr,
    dataPathAddr: advertiseAddr === '' && isHere(state.dataPathAddr) ? state.dataPathAddr : '',
  }
}

/** @throws {SwarmError} FailedPrecondition if the swarm has a leader. */
export async function refuseIfLeaderExists(env: Env, manager: Manager | undefined): Promise<void> {
  if (manager === undefined) return
  try {
    await manager.readBarrier()
  } catch (error) {
    env.log.info({ err: error }, 'the swarm has no leader')
    return
  }
  throw errorWithRemedies(
    'FailedPrecondition',
  )`This swarm has a leader, so it needs no recovery. To make this manager the only one anyway, use ${option('force')}.`
}

/** Merges the settings given to `docker swarm init --force-new-cluster` into those that the swarm has. */
export async function mergeSettings(
  { control, view }: Manager,
  request: SwarmInitRequest,
  plan: InitPlan,
): Promise<void> {
  const cluster = getCluster(view)
  if (cluster === undefined) throw new SwarmError('Internal', 'the new cluster has no cluster object')
  const spec = mergedSwarmSpec(cluster.spec, request.Spec, request.AutoLockManagers ?? false)
  const addressing = {
    ...((request.DataPathPort ?? 0) !== 0 && { dataPathPort: plan.dataPathPort }),
    // Ignore the subnet size unless an address pool is given too, because the CLI always sends a size.
    ...((request.DefaultAddrPool ?? []).length > 0 && {
      defaultAddressPools: plan.addressPools,
      subnetSize: plan.subnetSize,
    }),
  }
  if (isDeepStrictEqual({ ...cluster, spec, ...addressing }, cluster)) return
  await control.updateSwarm({
    version: cluster.version,
    spec,
    addressing,
    rotateWorkerToken: false,
    rotateManagerToken: false,
    rotateManagerUnlockKey: false,
  })
}

/** Demotes the other managers, as Docker does after `--force-new-cluster`. A witness cannot become a worker. */
export async function demoteOthers({ control, view }: Manager, nodeId: string): Promise<void> {
  for (const { id, version, spec, witness } of view.nodes.list()) {
    if (id !== nodeId && spec.Role === 'manager' && witness !== true)
      await control.updateNode({ id, version, spec: { ...spec, Role: 'worker' } })
  }
}

export function summarizeRecovery({ view }: Manager, { nodeId, state }: Membership): Recovered {
  const managers = view.nodes.list().filter(({ id, role }) => role === 'manager' && id !== nodeId)
  const networks = view.networks.list().filter(({ spec }) => spec.Labels?.[predefinedNetworkLabel] !== 'true')
  return {
    nodeId,
    advertiseAddr: state.advertiseAddr,
    formerManagers: managers.map(({ id, description }) => ({
      nodeId: id,
      hostname: description?.Hostname ?? '',
    })),
    nodes: view.nodes.size,
    services: view.services.size,
    secrets: view.secrets.countBy('state', 'current'),
    configs: view.configs.countBy('state', 'current'),
    networks: networks.length,
  }
}
