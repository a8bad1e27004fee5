import { clusterOf } from './cluster-of.js'
import { containerOptionLabels, parseContainerOptions } from './container-options.js'
import { SwarmError } from './errors.js'
import type { Cluster } from './objects.js'
import type { ServiceSpec } from './spec/index.js'

/**
 * The swarm label that limits which container options services may set with labels. Its value is `all`, `none`, or a
 * list of label names without the `skep.` prefix.
 */
export const allowLabel = 'skep.allow'

const shortName = (label: string): string => label.slice('skep.'.length)
const known = containerOptionLabels.map(shortName)
const allowedByDefault = known.filter((name) => name !== 'privileged')

/** @throws {SwarmError} InvalidArgument for a malformed label. */
export function checkAllowLabel(labels: Readonly<Record<string, string>>): void {
  readAllowed(labels)
}

function readAllowed(labels: Readonly<Record<string, string>>): readonly string[] {
  const text = labels[allowLabel]
  if (text === undefined) return allowedByDefault
  if (text === 'all') return known
  if (text === 'none') return []
  const names = text.split(',').map((name) => name.trim())
  if (names.every((name) => known.includes(name))) return names
  throw new SwarmError(
    'InvalidArgument',
    `invalid label ${allowLabel}=${text}: must be all, none, or some of ${known.join(', ')}`,
  )
}

/**
 * Rejects a spec with container options that the swarm does not allow. A service may keep its existing options, so that
 * users can still scale or repair it after the swarm became stricter.
 * @param before the current spec, if this is an update.
 * @throws {SwarmError} PermissionDenied.
 */
export function mustAllowOptions(
  view: { readonly clusters: { list(): readonly Cluster[] } },
  spec: ServiceSpec,
  before?: ServiceSpec,
): void {
  const allowed = readAllowed(clusterOf(view)?.spec.Labels ?? {})
  for (const name of containerOptionLabels) {
    const value = spec.Labels?.[name]
    if (value === undefined || value === before?.Labels?.[name] || allowed.includes(shortName(name))) continue
    // A label such as `skep.privileged=false` enables nothing, so it is always allowed.
    if (Object.keys(parseContainerOptions({ [name]: value })).length === 0) continue
    throw new SwarmError(
      'PermissionDenied',
      `label ${name}=${value} is not allowed in this swarm, only ${allowed.join(', ') || 'none of its kind'}: leave it out, or change the swarm's label ${allowLabel} ('skep label ${allowLabel}=…')`,
    )
  }
}
