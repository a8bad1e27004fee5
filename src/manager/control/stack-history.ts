import { isDeepStrictEqual } from 'node:util'
import { byText } from '../../env/order.js'
import type { Deployment } from '../../model/objects.js'
import { isOneOff } from '../../model/one-off.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { stackOf } from '../../model/stack.js'
import { isPaused, isRollback } from '../../model/update-state.js'
import { currentRevision } from '../policy/revisions.js'
import type { Tx, View } from '../../store/store.js'

/** Number of deployments kept per stack. */
const deploymentLimit = 10

type Content = Pick<Deployment, 'networks' | 'services' | 'dependencies' | 'composeServices'>

/** A deployment of a stack, as users see it. */
export type StackState = Omit<Deployment, 'id' | 'version' | 'createdAtMs' | 'updatedAtMs'>

/**
 * Returns the deployments of a stack, oldest first. If its services changed after the last deployment, the current
 * state is appended as an extra entry with the next deployment number.
 */
export function stackHistory(view: View, stack: string): readonly StackState[] {
  const kept = deploymentsOf(view, stack)
  const changed = changedState(view, stack, latestChangeMs(view, stack))
  const states = changed === undefined ? kept : [...kept, changed]
  return states.map((state, at) => {
    if (at < kept.length - 1) return state
    // A repetition of the last deployment may have succeeded since.
    const { hasFailed: _stored, ...rest } = state
    return hasFailed(view, state, states[at - 1]) ? { ...rest, hasFailed: true } : rest
  })
}

/** Whether a service is paused on its way to this state, or has rolled back to the state before. */
function hasFailed(view: View, state: StackState, before: StackState | undefined): boolean {
  return view.services.by('stack', state.stack).some((service) => {
    const isIn = (one?: StackState) =>
      isDeepStrictEqual(
        one?.services.find(({ Name }) => Name === service.spec.Name),
        withNames(view, service.spec),
      )
    return isRollback(service) ? isIn(before) && !isIn(state) : isPaused(service) && isIn(state)
  })
}

/** Stores what has happened since the last deployment, before the next one hides it: changes and failures. */
export function keepOutcome(tx: Tx, stack: string): void {
  const states = stackHistory(tx, stack)
  keepState(tx, stack)
  for (const kept of deploymentsOf(tx, stack)) {
    const outcome = states.find(({ number }) => number === kept.number)?.hasFailed
    if (kept.hasFailed !== outcome) tx.update('deployments', kept.id, { hasFailed: outcome })
  }
}

/** Adds the stack's current state to its history, unless it equals the last deployment. */
export function keepState(tx: Tx, stack: string, by?: { readonly author: string | undefined }): void {
  const state = changedState(tx, stack, by === undefined ? latestChangeMs(tx, stack) : tx.nowMs)
  if (state === undefined) return
  const kept = deploymentsOf(tx, stack)
  for (const { id } of kept.slice(0, Math.max(0, kept.length + 1 - deploymentLimit)))
    tx.remove('deployments', id)
  const author = by?.author ?? ''
  tx.create('deployments', { id: `${stack}.${state.number}`, ...state, ...(author !== '' && { author }) })
}

/** Deletes a stack's history once its last service is removed. */
export function forgetRemovedStack(tx: Tx, stack: string): void {
  const kept = deploymentsOf(tx, stack)
  if (kept.length === 0 || servicesOf(tx, stack).length > 0) return
  for (const { id } of kept) tx.remove('deployments', id)
}

function deploymentsOf(view: Pick<View, 'deployments'>, stack: string): readonly Deployment[] {
  return view.deployments.by('stack', stack).toSorted((a, b) => a.number - b.number)
}

/** Leaves one-off tasks out, because a rollback must not run their commands again. */
function servicesOf(view: Pick<View, 'services'>, stack: string) {
  return view.services
    .list()
    .filter((service) => stackOf(service) === stack && !isOneOff(service.spec))
    .sort(byText(({ spec }) => spec.Name))
}

function changedState(view: View, stack: string, setAtMs: number): StackState | undefined {
  const last = deploymentsOf(view, stack).at(-1)
  const content = contentOf(view, stack)
  if (last === undefined && content.services.length === 0) return undefined
  if (last !== undefined) {
    // Ignore the stack's networks here, so that removing an unused network does not count as a new deployment.
    const compared = (one: Content) => [one.services, one.dependencies, one.composeServices ?? []]
    if (isDeepStrictEqual(compared(last), compared(content))) return undefined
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
      .sort(byText(({ spec }) => spec.Name))
      .map(({ spec }) => spec),
    services: services.map(({ spec }) => withNames(view, spec)),
    dependencies: services.flatMap(({ dependsOn = [] }) => dependsOn),
    composeServices: services.flatMap(({ compose }) => compose ?? []),
  }
}

/**
 * Normalizes a spec for comparison. Resets `ForceUpdate`, and replaces network IDs with names, because a re-created
 * network gets a new ID.
 */
function withNames(view: View, spec: ServiceSpec): ServiceSpec {
  const { TaskTemplate: task = {} } = spec
  const named = (task.Networks ?? []).map((network) => ({
    ...network,
    Target: view.networks.get(network.Target)?.spec.Name ?? network.Target ?? '',
  }))
  return {
    ...spec,
    TaskTemplate: { ...task, ForceUpdate: 0, ...(task.Networks !== undefined && { Networks: named }) },
  }
}
