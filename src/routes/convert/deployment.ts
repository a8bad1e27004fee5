import { tryOr } from '../../env/expected-errors.js'
import { findStack } from '../../manager/control/lookup.js'
import {
  isSettled,
  computeServiceState,
  serviceStateNames,
  getDisplayedState,
  unknownState,
} from '../../manager/orchestrator/status/service-state.js'
import { listDeployments, isAttempted } from '../../manager/policy/deployments.js'
import { isOneOff } from '../../model/services/one-off.js'
import { getStackName } from '../../model/stacks/stack.js'
import { formatTime } from '../../model/text/time.js'
import type { TimedView, View } from '../../store/store.js'
import type { DeploymentResponse } from '../schema/types.js'
import { getDeploymentId, type StackState } from '../../manager/control/stack-history.js'

/** Returns the API's fields for a deployment's identity and result: its status, its times, and why it has failed. */
export function toVerdict(entry: StackState) {
  const { number, attempt } = entry
  const identity = { deploymentId: getDeploymentId(entry), number }
  if (attempt === undefined)
    return { ...identity, status: 'untracked', startedAt: formatTime(entry.setAtMs) } as const
  const { state, cause, startedAtUnixMs, durationMs } = attempt
  return {
    ...identity,
    status: state === 'done' ? 'converged' : state,
    ...(cause && { cause }),
    startedAt: formatTime(startedAtUnixMs),
    ...(durationMs !== undefined && { endedAt: formatTime(startedAtUnixMs + durationMs) }),
  } as const
}

/** Converts a deployment to the API's JSON, without the fields that depend on the current state of its services. */
export function toDeployment(entry: StackState): Omit<DeploymentResponse, 'rollbackTo' | 'services'> {
  const { author, message, pruned = [] } = entry.attempt ?? {}
  return {
    ...toVerdict(entry),
    stackName: entry.stack,
    ...(author !== undefined && { author }),
    ...(message !== undefined && { message }),
    pruned: pruned.map(({ id: _id, ...object }) => object),
  }
}

export function listStackNames(view: View): readonly string[] {
  const names = new Set<string>()
  for (const service of view.services.unsorted()) {
    const name = getStackName(service)
    if (name && !isOneOff(service.spec)) names.add(name)
  }
  return [...names].sort()
}

/**
 * Returns a stack's entry for lists and watches. Its state is that of its worst service.
 * @throws {SwarmError} NotFound.
 */
export function summariseStack({ view, clock }: TimedView, stackName: string) {
  const services = findStack(view, stackName)
  // An error in one service must not end every client's watch. The status reports that error.
  const states = services.map((service) =>
    tryOr(
      unknownState.state,
      () => getDisplayedState(service, computeServiceState(view, service, clock.nowMs())).state,
    ),
  )
  const worst = serviceStateNames.findLast((state) => states.includes(state) && !isSettled({ state }))
  const isStopped = states.every((state) => state === 'stopped')
  const last = listDeployments(view, stackName).findLast(isAttempted)
  return {
    stackName,
    state: worst ?? (isStopped ? 'stopped' : 'converged'),
    serviceNames: services.map(({ spec }) => spec.Name).sort(),
    deploymentId: last?.attempt.id,
    message: last?.message,
  } as const
}
