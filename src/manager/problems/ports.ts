import type { Service } from '../../model/objects.js'
import { argv } from '../../model/text/shell.js'
import { isSite } from '../../model/services/sites.js'
import {
  receivesTraffic,
  getPortFault,
  runsAsDesired,
  servesAsDesired,
} from '../../model/tasks/task-predicates.js'
import { isMidUpdate } from '../../model/services/update-state.js'
import type { View } from '../../store/schema.js'
import { explainWaiting } from '../orchestrator/index.js'
import { problemId, type Remedy, type Problem, type Warning } from './problem.js'

/** @param where where the user names the port. */
export const suggestPortRemedies = (where: string): readonly Remedy[] => [
  { text: `Put the port of the application into ${where}. It must listen on 0.0.0.0, not on localhost.` },
  { text: 'If it only starts slowly, give it a health check.' },
]

export const namePortSetting = ({ Labels }: Service['spec']): string =>
  isSite(Labels) ? 'the label skep.http' : 'the target of the published port'

export const suggestNotReadyRemedy = (service: string): Remedy => ({
  text: 'Read its logs to see whether it is still starting. Skep goes on as soon as it is ready.',
  command: argv('skep logs --tail 50', service),
})

/**
 * Finds a task that its published ports or its proxy cannot reach. A container without any socket is only a warning,
 * because it may be slow, or open its port on demand. Skips a task that blocks an update: `computeServiceState` reports that.
 */
export function findListeningProblems(
  view: View,
  service: Service,
): { problems: Problem[]; warnings: Warning[] } {
  const { id, spec, specVersion } = service
  const { Name: name } = spec
  const isHeld = isMidUpdate(service)
  const tasks = view.tasks.by('service', id).filter((task) => runsAsDesired(task) && receivesTraffic(task))
  const faulty = tasks.filter((task) => getPortFault(task) !== undefined)
  const task = faulty.find((task) => !isHeld || servesAsDesired(task))
  // A site without a single good task has a problem of its own.
  if (task === undefined || (isSite(spec.Labels) && faulty.length === tasks.length))
    return { problems: [], warnings: [] }
  const common = {
    text: explainWaiting(task, { nodeOf: (nodeId) => view.nodes.get(nodeId) }),
    services: [name],
  }
  if (getPortFault(task)?.listensElsewhere !== true) return { problems: [], warnings: [common] }
  const remedies = suggestPortRemedies(namePortSetting(spec))
  return {
    problems: [{ id: problemId('port', id, specVersion), kind: 'not-listening', remedies, ...common }],
    warnings: [],
  }
}
