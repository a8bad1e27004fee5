import { isDeepStrictEqual } from 'node:util'
import { withDeadline } from '../../../env/deadline.js'
import { sleep } from '../../../env/env.js'
import { newMove } from '../../../manager/control/volume-moves.js'
import { awaitsCatalogue } from '../../../manager/data/copies.js'
import { findActiveMove } from '../../../manager/data/moves.js'
import { probeIntervalMs } from '../../../manager/dispatcher/absence.js'
import { wholeCluster, type LoopFactory } from '../../../manager/loop/loop.js'
import type { ManagerContext } from '../../../manager/part.js'
import { listNodeObstacles } from '../../../manager/scheduler/explain-task.js'
import { MoveStep } from '../../../manager/transfer/volumes/move-step.js'
import { errorText, hasCode, SwarmError, wrongState } from '../../../model/errors.js'
import { getHostname, type BackupJob, type LocalVolume, type Node } from '../../../model/objects.js'
import type { Tx, View } from '../../../store/store.js'
import { backupCalls } from '../calls.js'
import {
  listFailoverCandidates,
  listFailoverPlans,
  findFailoverObstacle,
  explainWhyNotReady,
  type FailoverPlan,
} from './failover.js'
import { wantedLeases } from './leases.js'
import { listRestoreAttempts, createRestore } from './writes.js'
import { clusterVersion, operationsFeature } from '../../../model/cluster/cluster-version.js'
import { chooseFailoverParts, listSetMembers, type FailoverPart } from './failover-set.js'
import { createRestoreSet } from './restore-set.js'

const recheckMs = 5000
const preflightEveryMs = 30_000
const retryMs = 60_000
/** `skep status` says that the host of a down node is alive if it has responded to a probe within this time. */
const aliveMs = 10_000

/**
 * One period in which a node is down. Times come from this leader's monotonic clock, so no clock step shortens a wait.
 */
interface Outage {
  /** The node's `status.sinceMs`. */
  readonly id: number | undefined
  readonly seenAtMs: number
  respondedAtMs: number
  /** When each replica's last restore began. */
  readonly triedAtMs: Map<string, number>
}

/**
 * The maximum number of nodes that `preflightCandidates` checks for one replica. The others are assumed to fit, because
 * a restore checks its destination anyway.
 */
const maxPreflights = 16

/**
 * Control loop for the label `skep.failover`. Once a replica's node has been down for the label's delay, the loop
 * restores the replica's last backup on another node.
 * While the node is up, the loop prepares for that. It checks that another node could take the replica, and offers the
 * node a lease on the data. A node stops the tasks when it cannot renew its lease, so two tasks never write at once.
 */
export function createFailoverLoop(manager: ManagerContext): LoopFactory {
  return ({ newQueue }) => {
    const queue = newQueue()
    /** The running probes of hosts and offers of leases, by node ID. */
    const probes = newQueue()
    const offers = newQueue()
    /** Runs `preflightCandidates`, by replica. */
    const preflights = newQueue()
    const outages = new Map<string, Outage>()
    /** The `status.sinceMs` of each node at its last offer. A node that returns may have lost its leases with its disk. */
    const offeredAt = new Map<string, number | undefined>()

    function startPreflight(plan: FailoverPlan): void {
      const isBusy = preflights.isRunning(plan.id) || preflights.isWaiting(plan.id)
      if (isBusy || manager.view.nodes.get(plan.nodeId)?.status.state !== 'ready') return
      preflights.run(plan.id, async (signal) => {
        await preflightCandidates(manager, plan, signal)
        preflights.addAfter(plan.id, preflightEveryMs)
      })
    }

    function findUnreadyReason(plan: FailoverPlan, { unready }: BackupJob): BackupJob['unready'] {
      const { view, clock } = manager.store
      if (view.nodes.get(plan.nodeId)?.status.state !== 'ready') return unready
      const reason = explainWhyNotReady(view, plan, clock.nowMs())
      return reason === undefined ? undefined : { reason, sinceMs: unready?.sinceMs ?? clock.nowMs() }
    }

    function offerLeases(plans: readonly FailoverPlan[]): void {
      const { store, view, getCallee } = manager
      const wanted = wantedLeases(view, store.clock.nowMs(), plans)
      for (const { id, nodeId, lease } of view.localVolumes
        .unsorted()
        .filter((copy) => copy.lease ?? wanted.has(copy.id))) {
        const { state, sinceMs } = view.nodes.get(nodeId)?.status ?? {}
        const isCurrent = isDeepStrictEqual(lease, wanted.get(id)) && offeredAt.get(nodeId) === sinceMs
        if (isCurrent || state !== 'ready' || offers.isRunning(nodeId)) continue
        offers.run(nodeId, async (signal) => {
          await getCallee(nodeId).call(backupCalls.offerLeases, null, { signal })
          offeredAt.set(nodeId, sinceMs)
        })
      }
    }

    function watchOutages(down: readonly Node[]): void {
      const { env, getProbe } = manager
      for (const [nodeId, outage] of outages) {
        if (down.some(({ id, status }) => id === nodeId && status.sinceMs === outage.id)) continue
        outages.delete(nodeId)
        probes.forget(nodeId)
      }
      for (const { id, status } of down) {
        if (outages.has(id)) continue
        const outage: Outage = {
          id: status.sinceMs,
          seenAtMs: env.monotonicMs(),
          respondedAtMs: -Infinity,
          triedAtMs: new Map(),
        }
        outages.set(id, outage)
        const probe = getProbe(id)
        if (probe === undefined) continue
        probes.run(id, async (signal) => {
          for (; ; await sleep(env, probeIntervalMs, signal))
            if (await withDeadline(env, 2 * probeIntervalMs, probe)) outage.respondedAtMs = env.monotonicMs()
        })
      }
    }

    /** Decides whether a replica's restore must begin now. If not, there may be an obstacle. */
    function assess(plan: FailoverPlan): { readonly isDue?: true; readonly obstacle?: string } {
      const { env, view } = manager
      const node = view.nodes.get(plan.nodeId)
      const outage = outages.get(plan.nodeId)
      const nowMs = env.monotonicMs()
      if (node === undefined)
        return { obstacle: `${plan.hostname} was removed, so Skep cannot check that its host is silent` }
      if (outage === undefined || plan.copies.some(({ source }) => findActiveMove(view, source)?.restore))
        return {}
      if (nowMs - outage.respondedAtMs < aliveMs)
        return {
          obstacle: `the host of ${plan.hostname} still answers, so check its skepd, its engine and its firewall`,
        }
      const obstacle = findFailoverObstacle(view, plan, node)
      if (obstacle !== undefined) return { obstacle }
      const tried = plan.copies.flatMap((copy) => listRestoreAttempts(view, copy)).map(({ to }) => to.nodeId)
      const hasUntried = listFailoverCandidates(view, plan).some(({ id }) => !tried.includes(id))
      const dueAtMs = Math.max(
        Math.max(outage.seenAtMs, outage.respondedAtMs) + plan.delayMs,
        (outage.triedAtMs.get(plan.id) ?? -Infinity) + (hasUntried ? recheckMs : retryMs),
      )
      if (nowMs < dueAtMs) {
        queue.addAfter(wholeCluster, dueAtMs - nowMs)
        return {}
      }
      // Wait until the backups have been listed, because an earlier leader may have died before recording the newest.
      if (plan.copies.some((copy) => awaitsCatalogue(view, copy)))
        return { obstacle: 'the leader cannot list its backups yet, so check the backup target' }
      return { isDue: true }
    }

    /** Begins a replica's restore if it is due, with the due members of its set. @returns the obstacle, if any. */
    async function tryFailover(
      plan: FailoverPlan,
      plans: readonly FailoverPlan[],
    ): Promise<string | undefined> {
      const { env, store } = manager
      const { isDue, obstacle } = assess(plan)
      if (!isDue) return obstacle
      const lost = plans.filter((other) => outages.has(other.nodeId) && isStillLost(manager.view, other))
      const members = listSetMembers(
        lost.filter((other) => assess(other).obstacle === undefined),
        plan,
      )
      let parts: readonly FailoverPart[]
      try {
        // Listing the backups takes time, in which a host may have responded.
        parts = (await chooseFailoverParts(manager, members)).filter((part) => assess(part.plan).isDue)
        await store.update((tx) => begin(tx, parts))
      } catch (error) {
        if (error instanceof SwarmError) return error.message
        throw error
      }
      const nowMs = env.monotonicMs()
      for (const { id, nodeId, hostname } of parts.map((part) => part.plan)) {
        outages.get(nodeId)?.triedAtMs.set(id, nowMs)
        env.log.warn(
          { replica: id, node: hostname },
          'failing over: restoring the last backup on another node',
        )
      }
      return undefined
    }

    /** Whether a replica's data is still leased on its node, and that node is in the outage that this leader watches. */
    function isStillLost(view: View, { id: replica, copies, nodeId }: FailoverPlan): boolean {
      const { sinceMs: downSinceMs = 0 } = view.nodes.get(nodeId)?.status ?? {}
      const isHeld = (copy: LocalVolume | undefined) => copy?.lease && copy.users.includes(replica)
      return (
        downSinceMs === outages.get(nodeId)?.id && copies.every(({ id }) => isHeld(view.localVolumes.get(id)))
      )
    }

    /** @throws {SwarmError} as `createRestore`. */
    function begin(tx: Tx, chosen: readonly FailoverPart[]): void {
      const { env } = manager
      if (!chosen.every(({ plan }) => isStillLost(tx, plan)))
        throw wrongState('its node or its data has just changed')
      const parts = chosen.map(({ plan: { id: replica, copies }, snapshot }) => {
        const names = copies.map(({ source }) => source)
        return { names, as: '', node: '', replica, snapshot, rerunsJobs: true }
      })
      const moveIds =
        parts.length > 1 && clusterVersion(tx) >= operationsFeature.since
          ? createRestoreSet(env, tx, { parts }).moveIds
          : parts.map((part) => createRestore(env, tx, part).id)
      for (const id of moveIds) tx.update('volumeMoves', id, { failover: true })
    }

    return {
      name: 'failover',
      onChange({ table, id, before, after }) {
        if (table === 'nodes' && after === undefined) offeredAt.delete(id)
        const isRelevant =
          (table === 'nodes' && before?.status.state !== after?.status.state) ||
          (table === 'volumeMoves' && before?.state !== after?.state) ||
          (table === 'backups' && before?.last !== after?.last) ||
          (table === 'localVolumes' && before?.users !== after?.users) ||
          (table === 'services' &&
            before?.spec !== after?.spec &&
            after?.spec.Labels?.['skep.failover'] !== undefined) ||
          table === 'clusters'
        if (isRelevant && manager.view.backups.size > 0) queue.add(wholeCluster)
      },
      async tick(work) {
        const { store, view } = manager
        for (const workQueue of [queue, probes, offers, preflights]) workQueue.take()
        if (view.backups.size === 0) return
        const plans = listFailoverPlans(view, queue.errors.tryKey)
        if (plans.length > 0) queue.addAfter(wholeCluster, recheckMs)
        const nodes = plans.flatMap(({ nodeId }) => view.nodes.get(nodeId) ?? [])
        watchOutages(nodes.filter(({ status }) => status.state === 'down'))
        offerLeases(plans)
        for (const plan of plans) startPreflight(plan)
        const former = view.backups
          .list()
          .filter(
            ({ id, unready, unfitNodes }) => (unready ?? unfitNodes) && !plans.some((plan) => plan.id === id),
          )
        const forget = (tx: Tx, id: string) =>
          tx.backups.get(id) && tx.update('backups', id, { unready: undefined, unfitNodes: undefined })
        await work.updateInChunks(queue, 1, forget, new Set(former.map(({ id }) => id)))
        await work.end()
        for (const plan of plans)
          await work.tryKey(queue, plan.id, async () => {
            const failoverObstacle = await tryFailover(plan, plans)
            const job = view.backups.get(plan.id)
            if (job === undefined) return
            const unready = findUnreadyReason(plan, job)
            if (job.failoverObstacle !== failoverObstacle || !isDeepStrictEqual(job.unready, unready))
              await store.update((tx) => tx.update('backups', plan.id, { failoverObstacle, unready }))
          })
      },
    }
  }
}

/**
 * Looks for a node with the free space, ports and host paths that a replica needs, and records those that lack them.
 * @throws {SwarmError} if a node cannot tell now.
 */
async function preflightCandidates(
  { env, store, view, getCallee }: ManagerContext,
  plan: FailoverPlan,
  signal: AbortSignal,
): Promise<void> {
  const { id, copies, nodeId, hostname } = plan
  const faults = new Map<string, string>()
  const meta = { id, version: 0, createdAtMs: 0, updatedAtMs: 0 }
  const move = {
    ...newMove,
    ...meta,
    volumes: copies.map(({ source }) => source),
    from: { nodeId, hostname },
    replace: true,
  }
  for (const node of listFailoverCandidates(view, plan).slice(0, maxPreflights)) {
    const to = { nodeId: node.id, hostname: getHostname(node) }
    try {
      await new MoveStep(
        { env, store, obstaclesOn: listNodeObstacles, getCallee },
        { ...move, to },
        signal,
      ).checkFit()
      break
    } catch (error) {
      if (!hasCode(error, 'FailedPrecondition')) throw error
      faults.set(node.id, errorText(error))
    }
  }
  const unfitNodes = faults.size === 0 ? undefined : Object.fromEntries(faults)
  await store.update((tx) => {
    const job = tx.backups.get(id)
    if (job !== undefined && !isDeepStrictEqual(job.unfitNodes, unfitNodes))
      tx.update('backups', id, { unfitNodes })
  })
}
