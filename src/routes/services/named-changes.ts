// Compares two service specs field by field, for plans and histories.

import { isDeepStrictEqual } from 'node:util'
import { memoize } from '../../env/memoize.js'
import { listDeployments } from '../../manager/policy/deployments.js'
import { hookLabels, maskHookVariables } from '../../model/labels/hooks.js'
import { hidden } from '../../model/access/visibility.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import type { View } from '../../store/store.js'
import type { SpecChange } from '../schema/types.js'
import { hideInChange } from './hidden-values.js'
import { listHiddenValues } from '../../manager/policy/hidden-values.js'
import { findCurrentSpec } from '../../manager/policy/spec-texts.js'
import { getDeploymentId } from '../../manager/control/stack-history.js'

/** A deployment that is not stored yet, so the store knows neither its images nor its new networks. */
export interface PlannedRelease {
  readonly message: string | undefined
  /** The specs as the client sent them, which refer to networks by name. */
  readonly services: readonly ServiceSpec[]
}

const getImage = (spec: ServiceSpec) => spec.TaskTemplate?.ContainerSpec?.Image

/**
 * Like `listSpecChanges`, but gives networks their names, says which deployment each image comes from, and hides stored
 * values.
 */
export function listNamedChanges(
  view: View,
  before: ServiceSpec,
  after: ServiceSpec,
  planned?: PlannedRelease,
): readonly SpecChange[] {
  const changes: SpecChange[] = []
  for (const change of listSpecChanges(before, after)) {
    if (change.path === 'TaskTemplate.Networks') {
      const sent = planned?.services.find(({ Name }) => Name === after.Name)
      const oldNetworks = nameNetworks(view, before)
      const newNetworks = nameNetworks(view, sent ?? after)
      if (isDeepStrictEqual(oldNetworks, newNetworks)) continue
      changes.push({ ...change, before: oldNetworks, after: newNetworks })
    } else if (change.path === 'TaskTemplate.ContainerSpec.Image') {
      const beforeRelease = findImageRelease(view, before)
      const afterRelease = findImageRelease(view, after) ?? describePlannedRelease(planned)
      changes.push({
        ...change,
        ...(beforeRelease && { beforeRelease }),
        ...(afterRelease && { afterRelease }),
      })
    } else {
      changes.push(change)
    }
  }
  const values = listHiddenValues(view, getStackName({ spec: after }), after.Name)
  const current = new Map(values.inTexts.length === 0 ? [] : listLeaves(findCurrentSpec(view, after)))
  return changes.map((change) => hideInChange(change, current.get(change.path)?.shown, values))
}

/** Returns a spec's network attachments, with names in place of IDs. */
function nameNetworks(view: View, spec: ServiceSpec) {
  return spec.TaskTemplate?.Networks?.map((attachment) => ({
    ...attachment,
    Target: view.networks.get(attachment.Target)?.spec.Name ?? attachment.Target,
  }))
}

/** Identifies the first listed deployment in which the service had the image of `spec`. */
function findImageRelease(view: View, spec: ServiceSpec) {
  const hasSameImage = (other: ServiceSpec) => other.Name === spec.Name && getImage(other) === getImage(spec)
  const deployments = listDeployments(view, getStackName({ spec }))
  const deployment = deployments.find(({ services }) => services.some(hasSameImage))
  if (deployment === undefined) return undefined
  const { number, message } = deployment
  return { deploymentId: getDeploymentId(deployment), number, ...(message && { message }) }
}

/** A planned release has no ID or number yet. */
function describePlannedRelease(planned: PlannedRelease | undefined) {
  if (planned === undefined) return undefined
  return planned.message ? { message: planned.message } : {}
}

/**
 * Returns the fields that differ between two specs, sorted by path. Lists are compared as a whole. The exception is the
 * environment, which is compared by variable and whose values are never shown. Cached, because each progress report
 * has the last change of each service.
 */
export const listSpecChanges = memoize((before: ServiceSpec, after: ServiceSpec): readonly SpecChange[] => {
  const oldLeaves = new Map(listLeaves(before))
  const newLeaves = new Map(listLeaves(after))
  const paths = new Set([...oldLeaves.keys(), ...newLeaves.keys()])
  const changes: SpecChange[] = []
  for (const path of [...paths].sort()) {
    const oldLeaf = oldLeaves.get(path)
    const newLeaf = newLeaves.get(path)
    if (oldLeaf?.compared === newLeaf?.compared) continue
    changes.push({
      path,
      ...(oldLeaf && { before: oldLeaf.shown }),
      ...(newLeaf && { after: newLeaf.shown }),
    })
  }
  return changes
})

/** A value in a spec. `shown` hides a secret value, so the comparison uses the text in `compared`. */
interface Leaf {
  readonly compared: string
  readonly shown: unknown
}

/** Lists the values in a spec, each with its path. */
function listLeaves(value: unknown, path = ''): readonly (readonly [string, Leaf])[] {
  if (value === undefined || value === null) return []
  if (path.endsWith('.Env') && Array.isArray(value))
    return value.map((text: string) => [`${path}[${text.split('=')[0]}]`, { compared: text, shown: hidden }])
  if (typeof value === 'string' && Object.values(hookLabels).some((name) => path === `Labels[${name}]`))
    return [[path, { compared: value, shown: maskHookVariables(value, hidden) }]]
  // Map keys go in brackets, because users choose them and they may contain dots.
  const isMap = /(Labels|Options|Sysctls)$/.test(path)
  const isScalarOrList = typeof value !== 'object' || Array.isArray(value)
  // An empty struct is a leaf too, because it differs from a missing one, as in `Mode: { Global: {} }`.
  if (isScalarOrList || (!isMap && Object.keys(value).length === 0))
    return [[path, { compared: JSON.stringify(value), shown: value }]]
  const prefix = path === '' ? '' : `${path}.`
  return Object.entries(value).flatMap(([name, field]) =>
    listLeaves(field, isMap ? `${path}[${name}]` : prefix + name),
  )
}
