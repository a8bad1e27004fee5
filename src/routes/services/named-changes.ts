import { isDeepStrictEqual } from 'node:util'
import { listDeployments } from '../../manager/policy/deployments.js'
import { hidden } from '../../model/access/visibility.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import type { View } from '../../store/store.js'
import type { SpecChange } from '../schema/types.js'
import { getDeploymentId } from '../../manager/control/stack-history.js'

/** A deployment that is not stored yet, so the store knows neither its images nor its new networks. */
export interface PlannedRelease {
  readonly message: string | undefined
  /** These name their networks. */
  readonly services: readonly ServiceSpec[]
}

const getImage = (spec: ServiceSpec) => spec.TaskTemplate?.ContainerSpec?.Image

/** Like `specChanges`, but gives networks their names, and says which release each image comes from. */
export function namedChanges(
  view: View,
  before: ServiceSpec,
  after: ServiceSpec,
  planned?: PlannedRelease,
): readonly SpecChange[] {
  function pickReleaseFields(spec: ServiceSpec) {
    const first = listDeployments(view, getStackName({ spec })).find(({ services }) =>
      services.some((service) => service.Name === spec.Name && getImage(service) === getImage(spec)),
    )
    if (first === undefined) return undefined
    const { number, message } = first
    return { deploymentId: getDeploymentId(first), number, ...(message && { message }) }
  }
  const getNetworks = (spec: ServiceSpec) =>
    spec.TaskTemplate?.Networks?.map((attachment) => ({
      ...attachment,
      Target: view.networks.get(attachment.Target)?.spec.Name ?? attachment.Target,
    }))

  return specChanges(before, after).flatMap<SpecChange>((change) => {
    if (change.path === 'TaskTemplate.Networks') {
      const sent = planned?.services.find(({ Name }) => Name === after.Name)
      const [old, now] = [getNetworks(before), getNetworks(sent ?? after)]
      return isDeepStrictEqual(old, now) ? [] : { ...change, before: old, after: now }
    }
    if (change.path !== 'TaskTemplate.ContainerSpec.Image') return change
    const beforeRelease = pickReleaseFields(before)
    const afterRelease =
      pickReleaseFields(after) ?? (planned && { ...(planned.message && { message: planned.message }) })
    return { ...change, ...(beforeRelease && { beforeRelease }), ...(afterRelease && { afterRelease }) }
  })
}

/**
 * Returns the fields that differ between two specs, sorted by path. Lists are compared as a whole. The exception is the
 * environment, which is compared by variable and whose values are never shown.
 */
export function specChanges(before: ServiceSpec, after: ServiceSpec): readonly SpecChange[] {
  const left = new Map(listLeaves(before))
  const right = new Map(listLeaves(after))
  const paths = [...new Set([...left.keys(), ...right.keys()])].sort()
  return paths.flatMap((path) => {
    const [old, now] = [left.get(path), right.get(path)]
    if (old?.compared === now?.compared) return []
    return { path, ...(old && { before: old.shown }), ...(now && { after: now.shown }) }
  })
}

interface Leaf {
  readonly compared: string
  readonly shown: unknown
}

/** Lists the values in a spec, each with its path. */
function listLeaves(value: unknown, path = ''): readonly (readonly [string, Leaf])[] {
  if (value === undefined || value === null) return []
  if (path.endsWith('.Env') && Array.isArray(value))
    return value.map((text: string) => [`${path}[${text.split('=')[0]}]`, { compared: text, shown: hidden }])
  // Map keys go in brackets, because users choose them and they may contain dots.
  const isMap = /(Labels|Options|Sysctls)$/.test(path)
  // An empty object differs from a missing one, as in `Mode: { Global: {} }`.
  if (typeof value !== 'object' || Array.isArray(value) || (!isMap && Object.keys(value).length === 0))
    return [[path, { compared: JSON.stringify(value), shown: value }]]
  const prefix = path === '' ? '' : `${path}.`
  return Object.entries(value).flatMap(([name, field]) =>
    listLeaves(field, isMap ? `${path}[${name}]` : prefix + name),
  )
}
