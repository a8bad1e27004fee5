import type { DaemonClient } from '../../client/daemon-client.js'
import { hasCode, wrongState } from '../../model/errors.js'
import { call } from '../../routes/call.js'
import { Drain } from '../drain/drain.js'
import { shortPaths } from '../names/index.js'
import { setOutcome } from '../outcome.js'
import { followRecoveries } from '../volume/recovery.js'
import { askToRerun, followLostRestore } from '../volume/restore-lost.js'
import { formatContextUrl, examineContext, fetchNodeId, saveContext } from './context.js'
import { examineHost, examineNodeHost } from './facts.js'
import { joinGroups } from './install.js'
import { approve, getPrinter, type PlanOptions } from './plan.js'
import { findNode, planRemove, type RemoveStep } from './remove-plan.js'
import { sshHost } from './ssh-host.js'
import {
  demote,
  examineSwarm,
  describeNode,
  describeSshRemedy,
  pollUntilReady,
  tryPromotion,
  type NodeInventory,
} from './swarm.js'

/**
 * Takes a node out of the swarm, with its tasks and their data. It is safe to interrupt, and to run again.
 * @param contextName the context through which `manager` is reached, if any.
 * @throws {Error} at the first step that fails.
 */
export async function removeHost(
  manager: DaemonClient,
  name: string,
  contextName: string | undefined,
  options: PlanOptions & { readonly lost: boolean; readonly replace: boolean },
): Promise<void> {
  const { nodes, hasBucketWitness } = await examineSwarm(manager)
  const found = findNode(nodes, name)
  const node = name.includes('@') ? { ...found, destination: name } : found
  const { id, hostname } = node
  const earlierId = options.lost && !options.dryRun ? await findRunningRestore(manager, hostname) : undefined
  if (earlierId !== undefined) {
    getPrinter(options)(`The leader is already restoring the data of ${hostname}.`)
    await followRemoval(manager, hostname, earlierId)
    return getPrinter(options)(`${hostname} is no longer in the swarm.`)
  }
  let api = manager
  let context = await examineContext(contextName)
  const short = await shortPaths(api)
  // Its data counts as lost only once the node is down.
  if (options.lost) await awaitNodeState(api, node, ['ready', 'down'])
  const json = { removeNode: id, replace: options.replace }
  const lost = options.lost ? await call(api, 'POST /skep/v1/backups/restore-lost/plan', { json }) : undefined
  const plan = planRemove({
    short,
    lost,
    node,
    nodes,
    context,
    host: await examineNodeHost(node),
    hasBucketWitness,
    managerId: await fetchNodeId(api),
    drain: await call(api, 'POST /skep/v1/nodes/{id}/drain/plan', {
      id,
      query: { moveData: node.isUp, askNodes: options.dryRun },
    }),
  })
  if (!(await approve(plan, options))) return
  const print = getPrinter(options)
  const rerunsJobs = process.stdin.isTTY && !options.yes && (await askToRerun(lost?.restores ?? []))

  const actions: Record<Exclude<RemoveStep['kind'], 'promote'>, (step: RemoveStep) => Promise<unknown>> = {
    async drain() {
      // A node that is down can neither send its data nor report the end of its tasks.
      const settings = { ...options, short, moveData: node.isUp, wait: node.isUp }
      const { errors } = await new Drain(api, describeNode(nodes, id), settings).perform()
      if (errors.length > 0)
        throw new Error(
          [
            `${hostname} is not empty, so it stays in the swarm`,
            ...(options.format === 'json' ? errors : []),
          ].join('\n'),
        )
    },
    async switch({ destination, nodeId }) {
      const host = sshHost(destination)
      const facts = await examineHost(host)
      if (facts.nodeId !== nodeId)
        throw new Error(`${destination} is another host. ${describeSshRemedy(nodes, nodeId)}`)
      api = host.api
      if (context?.nodeId !== id) return
      if (facts.isInGroup === '') await joinGroups(host, facts.user)
      context = { ...context, nodeId, url: formatContextUrl(destination, facts.socket === 'on') }
      await saveContext(context, api)
    },
    demote: () => demote(api, id),
    async leave({ destination }) {
      const host = sshHost(destination).api
      // Force it, because a demoted node may not know yet that it has left Raft.
      await call(host, 'POST /swarm/leave', { query: { force: true } }).catch(async (error: unknown) => {
        // The request of an interrupted run may have made it leave meanwhile.
        if (!hasCode(error, 'Unavailable') || (await fetchNodeId(host)) !== '') throw error
      })
    },
    async restore() {
      if (context !== undefined) await saveContext(context, api)
      const request = { json: { ...json, rerunsJobs } }
      const { operationId } = await call(api, 'POST /skep/v1/backups/restore-lost', request)
      await followRemoval(api, hostname, operationId, plan)
    },
    async remove() {
      if (context !== undefined) await saveContext(context, api)
      // Wait for the managers to notice that the node has left, because force would also give up its data.
      await awaitNodeState(api, node, ['down', 'unknown'])
      await call(api, 'DELETE /nodes/{id}', { id })
    },
  }
  for (const step of plan.steps) {
    print(`${step.destination}: ${step.text}`)
    if (step.kind !== 'promote') {
      await actions[step.kind](step)
      continue
    }
    const refusal = await tryPromotion(api, step.nodeId)
    if (refusal === undefined) continue
    print(`${step.destination}: stays a worker: ${refusal}`)
    // Plan again. `tryPromotion` has labelled the refused node, so the new plan chooses another one.
    return removeHost(api, name, contextName, options)
  }
  print(`${hostname} is no longer in the swarm.`)
}

function awaitNodeState(
  api: DaemonClient,
  { id, hostname }: NodeInventory,
  states: readonly string[],
): Promise<void> {
  return pollUntilReady(async () => {
    const { State } = (await call(api, 'GET /nodes/{id}', { id })).Status
    return states.includes(State) ? undefined : `${hostname} is still ${State}`
  })
}

/** A second run must not plan again, because the leader may remove the node at any moment. */
async function findRunningRestore(api: DaemonClient, hostname: string): Promise<string | undefined> {
  const { operations } = await call(api, 'GET /skep/v1/operations')
  const running = operations.filter(({ kind, state }) => kind === 'restore-lost' && state === 'running')
  return running.find(({ subject }) => subject === hostname)?.id
}

/** @throws {SwarmError} if the node stays, or some data had no backup. */
async function followRemoval(
  api: DaemonClient,
  hostname: string,
  operationId: string,
  plan = {},
): Promise<void> {
  setOutcome({ ...plan, operationId })
  const { operation, moveIds } = await followLostRestore(api, operationId)
  setOutcome({ ...plan, operationId, operation })
  if (operation.state !== 'done')
    throw wrongState(`${hostname} stays in the swarm. Remove the cause, and run this command again`)
  if ((await followRecoveries(api, moveIds)) !== 0) process.exitCode = 1

  const { backups } = await call(api, 'GET /skep/v1/backups')
  const lacking = backups
    .filter((backup) => backup.hostname === hostname && backup.lost.length > 0)
    .map(({ name, lost }) => `${name} still lacks ${lost.join(' and ')}`)
  if (lacking.length > 0)
    throw wrongState(
      `${hostname} is removed, but ${lacking.join(', and ')}, which has no backup: see 'skep status'`,
    )
}
