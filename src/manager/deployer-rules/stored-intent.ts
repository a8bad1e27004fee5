import { ownValue } from '../../env/own.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import type { View } from '../../store/store.js'
import { findStoredViolations } from './admission.js'
import { workloadLabels } from './label-rules.js'
import { maxViolations } from './rule.js'
import { tooManyTasks } from './task-quota.js'

/**
 * Says why a deployer may not have a service replaced or removed now. The leader asks before each write that a deployer
 * has ordered earlier: an automatic rollback, a prune, or the return of a removed service. Grants may have been revoked
 * since then, and an administrator may have changed the service.
 * @param before undefined for a new service.
 * @param after undefined for a removal. It may keep what `before` has, because that gives the deployer nothing.
 */
export function obstacleToDeployer(
  view: View,
  before: ServiceSpec | undefined,
  after?: ServiceSpec,
): string | undefined {
  const scope = { view, stack: getStackName({ spec: before ?? after ?? {} }) ?? '' }
  const listReasons = (spec?: ServiceSpec) =>
    spec === undefined ? [] : findStoredViolations(scope, spec).map(({ reason }) => reason)
  const present = listReasons(before)
  if (after === undefined) return present[0] && `only an administrator can change it (${present[0]})`
  const wanted = listReasons(after)
  // A full list may lack further violations. And many labels share one reason, so a label must keep its value.
  const gained =
    wanted.find((reason) => wanted.length >= maxViolations || !present.includes(reason)) ??
    changedLabels(before, after)
      .map((labels) => workloadLabels(labels, { ...scope, isStored: true, service: after })?.reason)
      .find(Boolean) ??
    tooManyTasks(scope, before === undefined ? [] : [before], [after])?.reason
  return gained && `a deployer may not restore that spec (${gained})`
}

/** Returns the labels that only `after` has with that value: those of the service, and those of its containers. */
function changedLabels(before: ServiceSpec | undefined, after: ServiceSpec) {
  const listLabels = (spec?: ServiceSpec) => [spec?.Labels, spec?.TaskTemplate?.ContainerSpec?.Labels]
  return listLabels(after).map((labels = {}, at) =>
    Object.fromEntries(
      Object.entries(labels).filter(([key, value]) => ownValue(listLabels(before)[at], key) !== value),
    ),
  )
}
