import { isDeepStrictEqual } from 'node:util'
import { memoize } from '../../env/memoize.js'
import { createJoinToken, parseCertificate, tlsInfo } from '../../ca/index.js'
import { getCluster } from '../../model/cluster/cluster-of.js'
import type { Node, RootCa } from '../../model/objects.js'
import type { Change, Tx, View } from '../../store/store.js'
import { wholeCluster, type LoopFactory } from '../loop/loop.js'
import type { Work } from '../loop/work.js'

/** Number of nodes that renew their certificates at a time. Behaviour: moby/swarmkit ca/reconciler.go. */
const nodesAtOnce = 30
/** How long to wait after a store change before checking the nodes, so that a burst of changes needs only one check. */
const settleMs = 100
/** Delay before asking a node to renew again if it still reports the wrong issuer. */
const askAgainMs = 5000

/**
 * Runs on the leader and drives root CA rotation. It asks the nodes whose certificates come from the wrong issuer to
 * renew them, a few at a time. Once all nodes have a certificate from the new root, it completes the rotation.
 * Behaviour: moby/swarmkit ca/reconciler.go, without its pauses.
 */
export const createRootRotationLoop: LoopFactory = ({ env, store, newQueue }) => {
  const queue = newQueue()
  const askedAtMs = new Map<string, number>()
  /** Certificate of the issuer that the nodes were last asked to switch to. */
  let lastIssuerPem: string | undefined

  /**
   * Whether a store change means that the nodes' certificates must be checked again. When no rotation is running, a
   * node update only matters if it changes the node's `description`, which includes its certificate's issuer.
   */
  function concerns(change: Change): boolean {
    if (change.table !== 'nodes') return change.table === 'clusters'
    const isRotating = getCluster(store.view)?.rootCa.rotation !== undefined
    return isRotating || change.before?.description !== change.after?.description
  }

  /** Returns the next ready nodes to ask for a renewal: those not asked yet, or due to be asked again. */
  function chooseNodesToAsk(others: readonly Node[], isRotating: boolean): readonly Node[] {
    const nowMs = env.monotonicMs()
    const ready = others.filter(({ status }) => status.state === 'ready')
    const underWay = ready.filter(({ certificate }) => certificate?.status === 'rotate').length
    const idle = ready.filter(({ id, certificate }) => {
      const lastMs = askedAtMs.get(id)
      // Repeat the request only during a rotation. At other times, a wrong issuer is either left over from a cancelled
      // rotation, or will never match because an external CA signs with an intermediate certificate.
      const isDue = lastMs === undefined || (isRotating && nowMs - lastMs >= askAgainMs)
      return certificate?.status !== 'rotate' && isDue
    })
    if (isRotating && idle.length < ready.length) queue.addAfter(wholeCluster, askAgainMs)
    return idle.slice(0, Math.max(0, nodesAtOnce - underWay))
  }

  async function ask(work: Work, nodes: readonly Node[]): Promise<void> {
    for (const { id } of nodes) askedAtMs.set(id, env.monotonicMs())
    await work.updateInChunks(queue, nodesAtOnce, askToRenew, new Set(nodes.map(({ id }) => id)))
  }

  async function finish(clusterId: string, seen: RootCa): Promise<void> {
    const isDone = await store.update((tx) => {
      const rootCa = tx.clusters.get(clusterId)?.rootCa
      if (rootCa?.rotation === undefined || !isDeepStrictEqual(rootCa, seen)) return false
      if (listUnconvergedNodes(tx).length > 0) return false
      const { certPem, keyPem } = rootCa.rotation
      const { lastForcedRotation } = rootCa
      tx.update('clusters', clusterId, {
        rootCa: { certPem, ...(keyPem !== undefined && { keyPem }), lastForcedRotation },
        joinTokens: {
          worker: createJoinToken(env, certPem),
          manager: createJoinToken(env, certPem),
        },
      })
      return true
    })
    if (isDone) env.log.info({}, 'completed root rotation')
  }

  return {
    name: 'root rotation',
    onChange(change) {
      if (concerns(change)) queue.addAfter(wholeCluster, settleMs)
    },
    async tick(work) {
      // A node's ID is in the queue if the request to it was not committed.
      for (const key of queue.take()) askedAtMs.delete(key)
      const cluster = getCluster(store.view)
      if (cluster === undefined) return
      const { rotation, certPem } = cluster.rootCa
      const issuerPem = rotation?.certPem ?? certPem
      if (issuerPem !== lastIssuerPem) askedAtMs.clear()
      lastIssuerPem = issuerPem
      const others = listUnconvergedNodes(store.view)
      if (rotation !== undefined && others.length === 0) {
        await finish(cluster.id, cluster.rootCa)
        return
      }
      const toAsk = chooseNodesToAsk(others, rotation !== undefined)
      if (toAsk.length > 0) await ask(work, toAsk)
    },
  }
}

function askToRenew(tx: Tx, id: string): void {
  const certificate = tx.nodes.get(id)?.certificate
  if (certificate !== undefined) tx.update('nodes', id, { certificate: { ...certificate, status: 'rotate' } })
}

/** Returns the nodes whose certificates are not from the cluster's newest issuer, sorted by ID. */
export function listUnconvergedNodes(view: Pick<View, 'clusters' | 'nodes'>): readonly Node[] {
  const cluster = getCluster(view)
  if (cluster === undefined) return []
  const target = clusterTlsInfo(cluster.rootCa)
  return view.nodes.list().filter(({ description }) => {
    const shown = description?.TLSInfo
    return (
      shown?.CertIssuerSubject !== target.CertIssuerSubject ||
      shown.CertIssuerPublicKey !== target.CertIssuerPublicKey
    )
  })
}

/**
 * Returns the `TLSInfo` of `GET /swarm`: the root that nodes trust, and the issuer of new certificates. It is cached,
 * because parsing the root certificate is slower than comparing the issuers of a thousand nodes.
 */
export const clusterTlsInfo = memoize(({ certPem, rotation }: RootCa) =>
  tlsInfo(certPem, parseCertificate(rotation?.certPem ?? certPem)),
)
