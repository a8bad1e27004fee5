// An automatic rollback undoes a failed update, but must keep the edits that a user has made to the service since that
// update began. This file repeats such edits on the previous spec, much like a Git rebase. It writes nothing.
import { isDeepStrictEqual } from 'node:util'
import { ownValue } from '../../../env/own.js'
import { formatPublishedPort } from '../../../model/networks/host-ports.js'
import type { Route } from '../../../model/labels/http.js'
import { publishAddrsOfPorts } from '../../../model/labels/publish-addr.js'
import { getMountTarget } from '../../../model/volumes/local-volumes.js'
import { parseNetworkLabels, publishAddrLabel } from '../../../model/networks/network-labels.js'
import type { Service } from '../../../model/objects.js'
import { hasRoute, parseRoutes } from '../../../model/services/sites.js'
import {
  canonicalize,
  ServiceSpecSchema,
  type ContainerSpec,
  type PortConfig,
} from '../../../model/spec/index.js'
import type { View } from '../../../store/schema.js'
import { listSpecsSincePrevious } from '../../releases/revisions.js'
import { wasDeployed } from '../../releases/deployed.js'

type Spec = Service['spec']
type Labels = Readonly<Record<string, string>>

/** A user's change from `before` to `after`, and the `target` on which it is repeated. */
interface Edit<T> {
  readonly target: T
  readonly before: T
  readonly after: T
}

/**
 * Repeats on a service's previous spec the edits that users have made since the failed release began. For example, a
 * secret that a user has removed stays removed after the rollback. A deployment, or a write with another image, is not
 * an edit: it is a release of its own, and the rollback undoes all of it.
 * @returns the same object if there are no such edits.
 */
export function withLaterEdits(view: View, service: Service, previous: Spec): Spec {
  const later = listSpecsSincePrevious(view, service)
  let target = previous
  for (const [index, after] of later.entries()) {
    const before = later[index - 1]
    if (before === undefined || !hasSameImage(before, after) || wasDeployed(view, after)) continue
    target = applyEdit({ target, before, after })
  }
  return target
}

function hasSameImage(a: Spec, b: Spec): boolean {
  return a.TaskTemplate?.ContainerSpec?.Image === b.TaskTemplate?.ContainerSpec?.Image
}

/** Identifies a port by its published number, or by its target if the swarm chooses that number. */
export function identifyPort(port: PortConfig): string | number | undefined {
  return port.PublishedPort ? formatPublishedPort(port) : port.TargetPort
}

function applyEdit(edit: Edit<Spec>): Spec {
  const { target } = edit
  const { ContainerSpec: container, Placement: placement, Networks } = target.TaskTemplate ?? {}
  const edited = <Item>(
    select: (spec: Spec) => readonly Item[] | undefined,
    identify: (item: Item) => unknown,
  ) =>
    editItems(
      { target: select(target) ?? [], before: select(edit.before) ?? [], after: select(edit.after) ?? [] },
      identify,
    )
  const getContainerSpec = (spec: Spec) => spec.TaskTemplate?.ContainerSpec
  const Constraints = editConstraints(edit)
  const result = canonicalize(ServiceSpecSchema, {
    ...target,
    Labels: editLabels(edit),
    ...(target.EndpointSpec && {
      EndpointSpec: {
        ...target.EndpointSpec,
        Ports: edited((spec) => spec.EndpointSpec?.Ports, identifyPort),
      },
    }),
    TaskTemplate: {
      ...target.TaskTemplate,
      ...(Networks && {
        Networks: edited(
          (spec) => spec.TaskTemplate?.Networks,
          ({ Target }) => Target,
        ),
      }),
      ...((placement !== undefined || Constraints.length > 0) && {
        Placement: { ...placement, Constraints },
      }),
      ContainerSpec: {
        ...container,
        ...editPrivileges(edit),
        Env: edited(
          (spec) => getContainerSpec(spec)?.Env,
          (entry) => entry.split('=')[0],
        ),
        Mounts: edited((spec) => getContainerSpec(spec)?.Mounts, getMountTarget),
        Secrets: edited(
          (spec) => getContainerSpec(spec)?.Secrets,
          ({ File }) => File?.Name,
        ),
        Configs: edited(
          (spec) => getContainerSpec(spec)?.Configs,
          ({ File }) => File?.Name,
        ),
      },
    },
  })
  return isDeepStrictEqual(result, canonicalize(ServiceSpecSchema, target))
    ? target
    : { ...result, Name: target.Name }
}

/**
 * Repeats an edit on a list, such as the environment variables. An item that the edit removed is removed from `target`.
 * An item that the edit changed is changed in `target` too, unless the failed release had also changed it. Added items
 * are not copied.
 */
function editItems<Item>(
  { target, before, after }: Edit<readonly Item[]>,
  identify: (item: Item) => unknown,
): Item[] {
  const result: Item[] = []
  for (const item of target) {
    const isSame = (other: Item) => identify(other) === identify(item)
    const old = before.find(isSame)
    const replacement = after.find(isSame)
    if (old !== undefined && replacement === undefined) continue
    result.push(replacement !== undefined && isDeepStrictEqual(item, old) ? replacement : item)
  }
  return result
}

const privilegeFields = [
  'User',
  'Groups',
  'ReadOnly',
  'CapabilityAdd',
  'CapabilityDrop',
  'Privileges',
] as const

/** Returns the privilege settings after the edit, leaving out those that the failed release had changed. */
function editPrivileges({ target, before, after }: Edit<Spec>): ContainerSpec {
  const read = (spec: Spec, field: keyof ContainerSpec) => spec.TaskTemplate?.ContainerSpec?.[field]
  const fields = privilegeFields.filter((field) =>
    isDeepStrictEqual(read(target, field), read(before, field)),
  )
  return Object.fromEntries(fields.map((field) => [field, read(after, field)]))
}

function editConstraints({ target, before, after }: Edit<Spec>): string[] {
  const list = (spec: Spec) => spec.TaskTemplate?.Placement?.Constraints ?? []
  const kept = editItems({ target: list(target), before: list(before), after: list(after) }, (text) => text)
  const added = list(after).filter((text) => !list(before).includes(text) && !kept.includes(text))
  return [...kept, ...added]
}

const isSiteLabel = (name: string) => name.startsWith('skep.http')

/** Repeats an edit on the labels, except for changes that could let more clients reach the previous release. */
function editLabels(edit: Edit<Spec>): Labels {
  const target = edit.target.Labels ?? {}
  const before = edit.before.Labels ?? {}
  const after = edit.after.Labels ?? {}
  const labels = new Map(Object.entries(target))
  for (const name of Object.keys({ ...before, ...after })) {
    const value = ownValue(after, name)
    if (value === ownValue(before, name) || isSiteLabel(name)) continue
    if (name === publishAddrLabel && opensAddress(edit.target, after)) continue
    if (value === undefined) labels.delete(name)
    else labels.set(name, value)
  }
  // Among the `skep.http` labels, only the removal of routes is repeated here. `withCommonAccessRules` keeps a new
  // password or allow list.
  const removed = parseRoutes(before).filter((route) => !hasRoute(parseRoutes(after), route))
  if (parseRoutes(target).some((route) => hasRoute(removed, route))) {
    const kept = parseRoutes(target).filter((route) => !hasRoute(removed, route))
    labels.set('skep.http', kept.map(formatRoute).join(','))
    // Without a route, the HTTP proxy no longer serves the service, so drop all its `skep.http` labels.
    if (kept.length === 0) {
      for (const name of Object.keys(target).filter(isSiteLabel)) labels.delete(name)
    }
  }
  return Object.fromEntries(labels)
}

/**
 * Whether `labels` would publish one of the spec's ports on an additional address. Compares addresses and subnets as
 * text.
 */
export function opensAddress(spec: Spec, labels: Labels): boolean {
  const current = publishAddrsOfPorts(parseNetworkLabels(spec.Labels).publishAddr)
  const next = publishAddrsOfPorts(parseNetworkLabels(labels).publishAddr)
  for (const { PublishedPort = 0, TargetPort = 0, Protocol = 'tcp' } of spec.EndpointSpec?.Ports ?? []) {
    const allowed = current(PublishedPort, TargetPort, Protocol)
    const wanted = next(PublishedPort, TargetPort, Protocol)
    // An empty list means all addresses.
    if (allowed.length === 0) continue
    if (wanted.length === 0 || wanted.some((address) => !allowed.includes(address))) return true
  }
  return false
}

function formatRoute({ host, path, port, scheme }: Route): string {
  return `${host}${path}:${port}${scheme === undefined ? '' : `/${scheme}`}`
}
