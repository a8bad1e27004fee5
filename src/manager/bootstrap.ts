import type { Env } from '../env/env.js'
import { newId } from '../env/id.js'
import { managerAddressPatch } from '../model/nodes/node-address.js'
import { predefinedNetworkLabel, type Cluster, type NodeCertificate } from '../model/objects.js'
import type { NodeSpec } from '../model/spec/index.js'
import { markVolumesUnconfirmed } from './policy/cluster-volumes.js'
import { markDataUnconfirmed } from './data/locate.js'
import type { Store, Tx } from '../store/store.js'
import { endRestoredOperations } from './operations/operations.js'
import type { ManagerPart } from './part.js'

/** The initial state that the first leader writes to a new cluster. */
export interface NewCluster {
  readonly cluster: Omit<Cluster, 'version' | 'createdAtMs' | 'updatedAtMs'>
}

/**
 * Describes a start from a backup, or a recovery from a lost quorum. After either, the store may lack the swarm's
 * latest writes.
 */
export interface Recovery {
  readonly isFromBackup: boolean
  /**
   * Ends the recovery. Called once the store has recorded that it may be outdated. If the daemon stops before this
   * resolves, its next start must repeat the recovery.
   */
  readonly finish: () => Promise<void>
}

/**
 * Marks what the store says about volumes as unconfirmed, because it may be outdated. Runs on the first leader after a
 * recovery, before that leader acts on the store.
 */
export async function completeRecovery(
  store: Store,
  { isFromBackup, finish }: Recovery,
  parts: readonly Pick<ManagerPart, 'afterRecovery'>[],
): Promise<void> {
  await store.update((tx) => {
    for (const part of parts) part.afterRecovery?.(tx)
    markVolumesUnconfirmed(tx, isFromBackup)
    if (!isFromBackup) return
    markDataUnconfirmed(tx)
    endRestoredOperations(tx)
    // The original swarm may still run, so the restored one makes no backups until `skep backup take-over`.
    for (const { id, backupTarget } of tx.clusters.list())
      if (backupTarget !== undefined) tx.update('clusters', id, { awaitsTakeOver: true })
  })
  await finish()
}

export interface LeaderNode {
  readonly id: string
  readonly availability: NodeSpec['Availability'] & string
  readonly managerAddr: string
  readonly certificate: NodeCertificate
}

/**
 * Runs on each new leader. In one transaction, creates these objects if they are missing: the cluster, the leader's
 * node, the ingress network (only in a new cluster), and the swarm's counterparts of the `bridge` and `host` networks.
 * After a recovery, also clears the addresses of former managers, so that no node dials them.
 * @param isMember whether a node is a Raft member.
 * Behaviour: moby/swarmkit manager/manager.go, becomeLeader.
 */
export async function bootstrap(
  env: Env,
  store: Store,
  newCluster: NewCluster | undefined,
  node: LeaderNode,
  isMember: (nodeId: string) => boolean,
): Promise<void> {
  await store.update((tx) => {
    if (newCluster !== undefined && tx.clusters.size === 0) tx.create('clusters', newCluster.cluster)
    const isNewNode = ensureNode(tx, node)
    if (isNewNode) ensureIngress(env, tx)
    for (const name of ['bridge', 'host']) ensurePredefined(env, tx, name)
    for (const { id, managerAddr } of tx.nodes.list()) {
      if (managerAddr !== undefined && !isMember(id)) tx.update('nodes', id, { managerAddr: undefined })
    }
  })
}

/** @returns true if it created the node. */
function ensureNode(tx: Tx, node: LeaderNode): boolean {
  const known = tx.nodes.get(node.id)
  if (known !== undefined) {
    if (known.managerAddr !== node.managerAddr)
      tx.update('nodes', node.id, managerAddressPatch(known, node.managerAddr))
    return false
  }
  tx.create('nodes', {
    id: node.id,
    spec: { Labels: {}, Role: 'manager', Availability: node.availability },
    role: 'manager',
    status: { state: 'unknown', message: '', addr: '' },
    certificate: node.certificate,
    managerAddr: node.managerAddr,
  })
  return true
}

function ensureIngress(env: Env, tx: Tx): void {
  if (tx.networks.list().some(({ spec }) => spec.Ingress === true)) return
  tx.create('networks', {
    id: newId(env),
    spec: { Name: 'ingress', Driver: 'overlay', Ingress: true, Labels: {}, IPAM: {} },
  })
}

function ensurePredefined(env: Env, tx: Tx, name: string): void {
  const isThere = tx.networks
    .by('name', name)
    .some(({ spec }) => spec.Labels?.[predefinedNetworkLabel] === 'true')
  if (isThere) return
  tx.create('networks', {
    id: newId(env),
    spec: { Name: name, Driver: name, Labels: { [predefinedNetworkLabel]: 'true' } },
  })
}
