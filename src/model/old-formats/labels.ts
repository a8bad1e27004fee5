import { memoize } from '../../env/memoize.js'
import { isGlobal } from '../services/service-mode.js'
import type { ServiceSpec, SwarmSpec } from '../spec/index.js'

type Labels = Readonly<Record<string, string>>

/**
 * Whether a service's labels, or a task's copy of them, need `upgradeServiceLabels`. It must hold only for labels that
 * `checkLabels` refuses. Otherwise the store would change a new spec before the later checks see it.
 */
export function hasOldLabels(labels: Labels): boolean {
  return (
    labels['skep.start.protect'] !== undefined ||
    labels['skep.sticky'] !== undefined ||
    labels['skep.pinned']?.includes('files') === true
  )
}

/** Cached, because the tasks of a service share one object with its labels. */
export const upgradeServiceLabels = memoize((old: Labels, isGlobalService: boolean): Labels => {
  if (!hasOldLabels(old)) return old
  // Every task of `skep deploy` now gets the protection that the first label asked for.
  const { 'skep.start.protect': _, 'skep.sticky': sticky, 'skep.pinned': pinned = '', ...labels } = old
  const causes = pinned.split(',').filter((cause) => cause !== 'files' && cause !== '')
  return {
    // `prefer` let a task start without its data. No label does that now, so the task waits for it.
    ...(sticky !== undefined &&
      !isGlobalService && { [sticky === 'off' ? 'skep.scratch' : 'skep.data']: 'all' }),
    // The builds with `skep.sticky` saved all mounts after a dump, and had no label to say so.
    ...(sticky !== undefined && labels['skep.backup.before'] !== undefined && { 'skep.backup.paths': 'all' }),
    ...(causes.length > 0 && { 'skep.pinned': causes.join() }),
    ...labels,
  }
})

const upgradedSpecs = new WeakMap<ServiceSpec, ServiceSpec>()

/** Returns the same object for the same spec, because watchers of the store compare specs by identity. */
export function upgradeServiceSpec<Spec extends ServiceSpec>(spec: Spec): Spec {
  if (spec.Labels === undefined || !hasOldLabels(spec.Labels)) return spec
  if (!upgradedSpecs.has(spec))
    upgradedSpecs.set(spec, { ...spec, Labels: upgradeServiceLabels(spec.Labels, isGlobal(spec)) })
  return upgradedSpecs.get(spec) as Spec
}

export const upgradeSwarmSpec = memoize((spec: SwarmSpec): SwarmSpec => {
  const { 'skep.brake.delay': delay, 'skep.sticky': sticky, ...Labels } = spec.Labels ?? {}
  return (delay ?? sticky) === undefined ? spec : { ...spec, Labels }
})
