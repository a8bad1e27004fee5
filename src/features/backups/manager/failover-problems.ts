import { copyOn } from '../../../manager/data/copies.js'
import { activeMoveOf } from '../../../manager/data/moves.js'
import { nodeArgument } from '../../../manager/policy/node-argument.js'
import {
  problemId,
  type Advice,
  type Findings,
  type Problem,
  type ProblemFacts,
} from '../../../manager/problems/problem.js'
import { secondOf } from '../../../model/data-check.js'
import { parseVolumeName, serviceNameIn } from '../../../model/local-volumes.js'
import type { MoveEnd, VolumeMove } from '../../../model/objects.js'
import { argv, commandLine } from '../../../model/shell.js'
import type { View } from '../../../store/schema.js'
import { delayText, failoverPlans, unreadiness, type FailoverPlan } from './failover.js'
import { fittingNodes } from './writes.js'

export const lostWritesId = ({ id }: VolumeMove): string => problemId('failover', id)

/** Finds the failovers that have happened, are due or are refused, and warns of those that would be refused. */
export function failoverFindings({ view, nowMs }: ProblemFacts): Required<Findings> {
  const findings = failoverPlans(view).map((plan) => prospectsOf(view, plan, nowMs))
  return {
    problems: [
      ...view.volumeMoves.unsorted().flatMap((move) => lostWrites(view, move)),
      ...findings.flatMap(({ problems = [] }) => problems),
    ],
    warnings: findings.flatMap(({ warnings = [] }) => warnings),
  }
}

function lostWrites(view: View, move: VolumeMove): Problem | readonly [] {
  const { failover, restore, state, from, to } = move
  if (failover === undefined || restore === undefined || state !== 'done') return []
  const { replica = '', names = [], snapshot } = restore
  return {
    id: lostWritesId(move),
    kind: 'failover',
    text: `${replica} has failed over from ${from.hostname} to ${to.hostname}, with its backup of ${secondOf(snapshot.atMs)}. It lacks the later writes on ${from.hostname}, which went down at ${secondOf(failover.lostAtMs)}`,
    advice: [recoveryAdvice(view, from, names)],
    services: [serviceNameIn(replica)],
  }
}

/** The store knows of `docker volume rm`, but a prune can bypass Skep. So only the node can say that the files exist. */
function recoveryAdvice(view: View, from: MoveEnd, names: readonly string[]): Advice {
  const node = nodeArgument(view, from)
  const left = names.filter(
    (name) => copyOn(view, parseVolumeName(name), from.nodeId)?.oldSinceMs !== undefined,
  )
  return {
    text:
      left.length === 0
        ? `The old files on ${node} have since been removed or replaced. See which copies are left.`
        : `To recover these writes, look in ${left.map((name) => commandLine([name])).join(' and ')} on ${node}. A prune of its volumes deletes them, so see whether they are still there.`,
    command: argv('skep volume ls'),
  }
}

function prospectsOf(view: View, plan: FailoverPlan, nowMs: number): Findings {
  const { id, nodeId, hostname, delayMs } = plan
  const [services, names] = [[serviceNameIn(id)], plan.copies.map(({ source }) => source)]
  const warn = (text: string) => ({ warnings: [{ text, services }] })
  const { state = 'down', sinceMs } = view.nodes.get(nodeId)?.status ?? {}
  if (state !== 'down') {
    const hasSpare = fittingNodes(view, id, names).some((node) => node.id !== nodeId)
    const reason = unreadiness(view, plan, nowMs) ?? (hasSpare ? undefined : 'no other node can take it')
    return reason === undefined ? {} : warn(`${id} could not fail over now: ${reason}`)
  }
  const move = activeMoveOf(view, names[0] ?? '')
  if (move?.restore) return move.failover ? warn(`${id} is failing over to ${move.to.hostname}`) : {}
  const obstacle = view.backups.get(id)?.failoverObstacle
  if (obstacle === undefined)
    return warn(`${id} fails over when ${hostname} has been silent for ${delayText(delayMs)}`)
  const node = nodeArgument(view, plan)
  const problem: Problem = {
    id: problemId('no-failover', id, sinceMs),
    kind: 'no-failover',
    text: `${id} does not fail over: ${obstacle}`,
    advice: [
      { text: `Bring ${node} back. That loses no write.` },
      {
        text: `Or make sure that ${node} is off, and restore the last backup.`,
        command: argv('skep volume restore', ...names, { '--replica': id }),
      },
    ],
    services,
  }
  return { problems: [problem] }
}
