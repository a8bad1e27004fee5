import { isDeepStrictEqual } from 'node:util'
import type { Deployment } from '../../model/objects.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { stackOf } from '../../model/stack.js'
import { currentRevision } from '../../store/revisions.js'
import type { Tx, View } from '../../store/store.js'

/** Deployments that are kept of each stack. */
const deploymentLimit = 10

interface Named {
  readonly spec: { readonly Name?: string }
}

type Content = Pick<Deployment, 'networks' | 'services' | 'dependencies'>

/** A deployment of a stack, as users see it. */
export type StackState = Omit<Deployment, 'id' | 'version' | 'createdAtMs' | 'updatedAtMs'>

/**
 * Deployments of a stack, the oldest first. If somebody has changed its services since the last one, what the stack is
 * now comes at the end: it gets that number with the next deployment.
 */
export function stackHistory(view: View, stack: string): readonly StackState[] {
  const kept = deploymentsOf(view, stack)
  const changed = changedState(view, stack, latestChangeMs(view, stack))
  return changed === undefined ? kept : [...kept, changed]
}

/** Keeps what the stack is now, unless that is what it was after the last deployment. */
export function keepState(tx: Tx, stack: string, by?: { readonly author: string | undefined }): void {
  const state = changedState(tx, stack, by === undefined ? latestChangeMs(tx, stack) : tx.nowMs)
  if (state === undefined) return
  const kept = deploymentsOf(tx, stack)
  for (const { id } of kept.slice(0, Math.max(0, kept.length + 1 - deploymentLimit)))
    tx.remove('deployments', id)
  const author = by?.author ?? ''
  tx.create('deployments', { id: `${stack}.${state.number}`, ...state, ...(author !== '' && { author }) })
}

/** The history goes with the last service of its stack. */
export function forgetRemovedStack(tx: Tx, stack: string): void {
  const kept = deploymentsOf(tx, stack)
  if (kept.length === 0 || servicesOf(tx, stack).length > 0) return
  for (const { id } of kept) tx.remove('deployments', id)
}

function deploymentsOf(view: Pick<View, 'deployments'>, stack: string): readonly Deployment[] {
  return view.deployments.by('stack', stack).toSorted((a, b) => a.number - b.number)
}

function servicesOf(view: Pick<View, 'services'>, stack: string) {
  return view.services
    .list()
    .filter((service) => stackOf(service) === stack)
    .sort(byName)
}

function byName(a: Named, b: Named): number {
  return (a.spec.Name ?? '') < (b.spec.Name ?? '') ? -1 : 1
}

function changedState(view: View, stack: string, setAtMs: number): StackState | undefined {
  const last = deploymentsOf(view, stack).at(-1)
  const content = contentOf(view, stack)
  if (last === undefined && content.services.length === 0) return undefined
  if (last !== undefined) {
    // A network that no service uses is no reason for a new number: it may be removed after its deployment.
    const { services, dependencies } = last
    if (isDeepStrictEqual([services, dependencies], [content.services, content.dependencies]))
      return undefined
  }
  return { stack, number: (last?.number ?? 0) + 1, setAtMs, ...content }
}

function latestChangeMs(view: View, stack: string): number {
  return Math.max(0, ...servicesOf(view, stack).map((service) => currentRevision(view, service).setAtMs))
}

function contentOf(view: View, stack: string): Content {
  const services = servicesOf(view, stack)
  return {
    networks: view.networks
      .list()
      .filter((network) => stackOf(network) === stack)
      .sort(byName)
      .map(({ spec }) => spec),
    services: services.map(({ spec }) => withNames(view, spec)),
    dependencies: services.flatMap(({ dependsOn = [] }) => dependsOn),
  }
}

/** Networks get new IDs when they are created again, and forced updates change nothing about a service. */
function withNames(view: View, spec: ServiceSpec): ServiceSpec {
  const { TaskTemplate: task = {} } = spec
  const named = (task.Networks ?? []).map((network) => ({
    ...network,
    Target: view.networks.get(network.Target ?? '')?.spec.Name ?? network.Target ?? '',
  }))
  return {
    ...spec,
    TaskTemplate: { ...task, ForceUpdate: 0, ...(task.Networks !== undefined && { Networks: named }) },
  }
}
