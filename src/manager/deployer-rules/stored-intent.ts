import { ownValue } from '../../env/own.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import type { View } from '../../store/store.js'
import { findStoredViolations } from './admission.js'
import { workloadLabels } from './label-rules.js'
import { maxViolations, type StackScope } from './rule.js'
import { tooManyTasks } from './task-quota.js'

/**
 * Says why a deployer (a user who is limited to its stacks) may not replace or remove a service now, or returns
 * undefined if it may. The leader calls this before it carries out a delayed step of a deployer's request: an automatic
 * rollback, a prune, or the recreation of a removed service. Grants may have been revoked since the request, and an
 * administrator may have changed the service.
 * @param before undefined for a new service.
 * @param after undefined for a removal. It may keep what `before` has, because that gives the deployer nothing.
 */
export function findObstacleToDeployer(
  view: View,
  before: ServiceSpec | undefined,
  after?: ServiceSpec,
): string | undefined {
  const scope = { view, stack: getStackName({ spec: before ?? after ?? {} }) ?? '' }
  const present = before === undefined ? [] : listReasons(scope, before)
  if (after !== undefined) {
    const gain = findAddedViolation(scope, before, after, present)
    return gain && `a deployer may not restore that spec (${gain})`
  }
  const [reason] = present
  return reason && `only an administrator can change it (${reason})`
}

function listReasons(scope: StackScope, spec: ServiceSpec): readonly string[] {
  return findStoredViolations(scope, spec).map(({ reason }) => reason)
}

/**
 * Returns the reason of a violation that `after` has, and `before` does not.
 * @param present the reasons of the violations in `before`.
 */
function findAddedViolation(
  scope: StackScope,
  before: ServiceSpec | undefined,
  after: ServiceSpec,
  present: readonly string[],
): string | undefined {
  const wanted = listReasons(scope, after)
  // The list was cut off, so it cannot prove that `after` adds nothing.
  if (wanted.length >= maxViolations) return wanted[0]
  const added = wanted.find((reason) => !present.includes(reason))
  if (added !== undefined) return added

  // Many labels share one reason, so check each label whose value has changed.
  for (const labels of listChangedLabels(before, after)) {
    const violation = workloadLabels(labels, { ...scope, isStored: true, service: after })
    if (violation !== undefined) return violation.reason
  }
  return tooManyTasks(scope, before === undefined ? [] : [before], [after])?.reason
}

/** Returns the labels that only `after` has with that value: those of the service, and those of its containers. */
function listChangedLabels(before: ServiceSpec | undefined, after: ServiceSpec) {
  const listLabels = (spec?: ServiceSpec) => [spec?.Labels, spec?.TaskTemplate?.ContainerSpec?.Labels]
  return listLabels(after).map((labels = {}, at) =>
    Object.fromEntries(
      Object.entries(labels).filter(([key, value]) => ownValue(listLabels(before)[at], key) !== value),
    ),
  )
}
