import type { Env } from '../../env/env.js'
import { skipFailing } from '../../env/error-boundary.js'
import { inSlices } from '../../env/turns.js'
import { getStackName } from '../../model/stacks/stack.js'
import { computeServiceState, getDisplayedState, unknownState } from '../../manager/orchestrator/index.js'
import type { ManagerBackend } from '../../routes/backend.js'

/**
 * Returns the per-service metrics in the Prometheus text format. It formats them by hand, because prom-client doubles
 * the cost of a scrape when there are thousands of series.
 * @param manager undefined on a node that is not a manager, which reports no services.
 */
export async function formatServiceSeries(
  env: Env,
  manager: Pick<ManagerBackend, 'view' | 'clock'> | undefined,
): Promise<string> {
  const states: string[] = []
  const running: string[] = []
  const desired: string[] = []
  const nowMs = manager?.clock.nowMs() ?? 0
  await inSlices(env, manager?.view.services.list() ?? [], (service) => {
    if (manager === undefined) return
    const labels = `service="${escapeLabelValue(service.spec.Name)}",stack="${escapeLabelValue(getStackName(service))}"`
    const current =
      skipFailing(service.id, () =>
        getDisplayedState(service, computeServiceState(manager.view, service, nowMs)),
      ) ?? unknownState
    states.push(`skep_service_state{${labels},state="${current.state}"} 1`)
    running.push(`skep_service_running_tasks{${labels}} ${current.running}`)
    desired.push(`skep_service_desired_tasks{${labels}} ${current.desired}`)
  })
  return [
    '# HELP skep_service_state The state of each service, always 1: converged, complete, scheduled, stopped, updating, pending, rolled-back, paused, exited or failing',
    '# TYPE skep_service_state gauge',
    ...states,
    '# HELP skep_service_running_tasks Replicas that run',
    '# TYPE skep_service_running_tasks gauge',
    ...running,
    '# HELP skep_service_desired_tasks Replicas that the service wants',
    '# TYPE skep_service_desired_tasks gauge',
    ...desired,
    '',
  ].join('\n')
}

/** Escapes a label value. Source: the Prometheus text format, label_value. */
function escapeLabelValue(value = ''): string {
  return value.replaceAll(/[\\"\n]/g, (character) => (character === '\n' ? '\\n' : `\\${character}`))
}
