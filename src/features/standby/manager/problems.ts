import { isDownOrRemoved } from '../../../manager/data/leases.js'
import {
  blameDownNode,
  problemId,
  type Findings,
  type Problem,
  type ProblemFacts,
  type Remedy,
  type Warning,
} from '../../../manager/problems/problem.js'
import { isOutOfService } from '../../../model/nodes/node-absence.js'
import type { Service, StandbyPair, Task } from '../../../model/objects.js'
import { argv, quoteCommand } from '../../../model/text/shell.js'
import { hasStandby } from '../../../model/services/standby.js'
import { isServing } from '../../../model/tasks/task-predicates.js'
import type { View } from '../../../store/store.js'
import { findPairHostname, findPairService, findPairTask, listPairCopies } from './lookup.js'
import { explainMissingQuorum, explainUnprotected } from './protection.js'

/** Reports a database that is not protected now, and the files that its former primaries have left. */
export function findStandbyProblems({ view }: ProblemFacts, service: Service): Findings {
  const pair = view.standbyPairs.get(service.spec.Name)
  if (pair === undefined || !hasStandby(service.spec.Labels)) return {}
  const isOff = service.isStopped === true || service.spec.Mode?.Replicated?.Replicas === 0
  return { problems: isOff ? [] : findUnprotected(view, pair), warnings: listKeptFiles(view, pair) }
}

function findUnprotected(view: View, pair: StandbyPair): readonly Problem[] {
  const { id: name, generation } = pair
  const reason = explainUnprotected(view, pair)
  if (reason === undefined) return []
  const isDown = pair.isUnconfirmed === true || awaitsPrimary(view, pair)
  const nodeIds = ([1, 2] as const).flatMap((slot) =>
    listPairCopies(view, name, slot).map(({ nodeId }) => nodeId),
  )
  return [
    {
      id: problemId('unprotected', name, generation, pair.epoch, ...(isDown ? ['down'] : [])),
      topic: problemId('unprotected', name),
      kind: 'unprotected',
      text: `${name} ${isDown ? 'is down' : 'would not survive the loss of a server'}, because ${reason}`,
      remedies: [...(isDown ? suggestGivingUp(view, pair) : suggestThirdVote(view, pair)), suggestLogs(name)],
      services: [name],
      ...blameDownNode(view, nodeIds),
    },
  ]
}

/** Whether the primary does not serve, and the standby must not replace it. */
function awaitsPrimary(view: View, { id, sync, primarySlot, generation, isPromoting }: StandbyPair): boolean {
  if (generation === 0) return !view.tasks.by('service', findPairService(view, id)?.id).some(isServing)
  if (sync === 'on' || isPromoting) return false
  const primary = findPairTask(view, id, primarySlot)
  return !isPresent(view, primary) || !isServing(primary)
}

const isPresent = (view: View, task: Task | undefined): task is Task =>
  task?.nodeId !== undefined && !isOutOfService(view.nodes.get(task.nodeId))

/** Offers to give up only a replica whose node is away, because any other may just be starting. */
function suggestGivingUp(view: View, { id, primarySlot, isUnconfirmed }: StandbyPair): readonly Remedy[] {
  const awaited = isUnconfirmed ? ([1, 2] as const) : [primarySlot]
  return awaited
    .flatMap((slot) => listPairCopies(view, id, slot).slice(0, 1))
    .filter((copy) => copy.isMismatched || isDownOrRemoved(view, copy.nodeId))
    .flatMap(({ source, hostname }) => [
      { text: 'Bring that replica back, because the other one may lack its last commits.' },
      {
        text: 'If its data is gone for good, let the other replica go on without those commits.',
        command: argv('skep volume forget', source, { '--node': hostname }),
      },
    ])
}

function suggestThirdVote(view: View, pair: StandbyPair): readonly Remedy[] {
  if (explainMissingQuorum(view, pair) === undefined) return []
  return [{ text: "Give the swarm three managers, with 'skep host add' or 'docker node promote'." }]
}

const suggestLogs = (name: string): Remedy => ({
  text: 'If that lasts, read the logs of both replicas.',
  command: argv('skep logs', name),
  kind: 'logs',
})

function listKeptFiles(view: View, { id: name, notes = [] }: StandbyPair): readonly Warning[] {
  return notes.flatMap(({ slot, keptPath }) => {
    if (keptPath === undefined) return []
    const command = quoteCommand([
      ...argv('skep exec', { '--index': String(slot) }, name),
      'rm',
      '-r',
      keptPath,
    ])
    const text = `${name}.${slot} on ${findPairHostname(view, name, slot)} keeps an earlier database with commits that the primary may lack. To drop it, run ${command}`
    return { text, services: [name] }
  })
}
