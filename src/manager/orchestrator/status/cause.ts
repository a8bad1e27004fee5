// Builds the `DeploymentCause` that tells the user why a deployment or an update has failed, from the task that failed.
import type { DeploymentCause } from '../../../model/stacks/deployment.js'
import { getHostname, type Service, type Task } from '../../../model/objects.js'
import { registryFailure } from '../../../model/images/registry-failure.js'
import { describeTaskEnd } from '../../../model/tasks/task-end.js'
import { neverStarted } from '../../../model/tasks/task-failure.js'
import { endedByItself, hasCompleted } from '../../../model/tasks/task-predicates.js'
import { taskStateName } from '../../../model/tasks/task-state.js'
import type { View } from '../../../store/schema.js'
import { mustComplete } from '../../policy/completion.js'

const hasProcessStarted = ({ status }: Task) => !neverStarted(taskStateName(status.state), status.failure)

/**
 * Describes an ended or unhealthy task as the cause of a failure. For any other task, such as one that is stuck, the
 * caller must overwrite `kind` and `text` in the result.
 */
export function findTaskCause(view: View, service: Service, task: Task): DeploymentCause {
  const node = view.nodes.get(task.nodeId)
  const { container, failure } = task.status
  const hasRun = container !== undefined && hasProcessStarted(task)
  // The log of a container that was lost, as in a power cut, may be corrupt. Docker 20.10 crashes when it reads a
  // corrupt log of the `local` driver.
  const hasReadableLog = hasRun && failure !== 'lost'
  return {
    kind: classifyCause(view, service, task),
    serviceName: service.spec.Name,
    text: describeTaskEnd(task, node),
    taskId: task.id,
    ...(node && { nodeId: node.id, hostname: getHostname(node) }),
    ...(hasRun && endedByItself(task) && { exitCode: container.exitCode }),
    // An empty list stops `withLastLines` from fetching the log from the node.
    ...(!hasReadableLog && { lastLines: [] }),
  }
}

function classifyCause(view: View, service: Service, task: Task): DeploymentCause['kind'] {
  const { failure, err = '' } = task.status
  if (failure === 'image') return registryFailure(err).kind === 'denied' ? 'image-denied' : 'image-missing'
  if (!hasProcessStarted(task)) return 'start-failed'
  if (failure === 'unhealthy') return 'unhealthy'
  if (failure === 'memory') return 'out-of-memory'
  if (hasCompleted(task)) return 'exiting'
  return mustComplete(view, service) ? 'job-failed' : 'crashed'
}
