// The transactions that make, refresh and remove a stack copy. `copy-loop.ts` then works on its volumes.
import type { Env } from '../../../env/env.js'
import { newId } from '../../../env/id.js'
import type { ControlContext } from '../../../manager/control/context.js'
import type { WriteArgs } from '../../../manager/control/interface.js'
import { stackNotFound } from '../../../manager/control/lookup.js'
import { deleteService } from '../../../manager/control/services/remove.js'
import { forgetRemovedStack } from '../../../manager/control/stack-history.js'
import { removeObjects } from '../../../manager/control/stacks/prune.js'
import { checkStackName } from '../../../manager/control/users.js'
import { isNamedAfter } from '../../../model/access/access.js'
import {
  clusterVersion,
  emptyCopyFeature,
  removedCopyFeature,
  requireFeature,
  stackCopyFeature,
} from '../../../model/cluster/cluster-version.js'
import { badRequest, SwarmError, wrongState } from '../../../model/errors.js'
import type { LocalVolume, StackCopy, StackCopyTerms } from '../../../model/objects.js'
import { errorWithRemedies, option } from '../../../model/problems/remedies.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { argv, quoteCommand } from '../../../model/text/shell.js'
import type { Tx, View } from '../../../store/store.js'
import { listSiteHosts } from './hosts.js'

type Args = WriteArgs<'createStackCopy'>

/** The name becomes a label of a host name, and the start of the name of a secret. */
export const copyNamePattern = /^[a-z\d]([a-z\d-]{0,38}[a-z\d])?$/

/** How many names of expired copies without variables a stack keeps. */
const maxExpiredCopies = 100

/** Implements `Control.createStackCopy`. */
export function createStackCopy(env: Env, tx: Tx, args: Args): void {
  storeStackCopy(tx, { ...args, ...(args.restores.length === 0 && { isEmpty: true }) }, newId(env))
}

/** See `ControlPart.assumeStackCopy`. */
export function assumeStackCopy(tx: Tx, name: string, terms: StackCopyTerms): void {
  storeStackCopy(tx, { ...terms, name, restores: [], replace: true }, '')
  tx.update('stackCopies', name, { state: 'ready' })
}

function storeStackCopy(tx: Tx, args: Args & StackCopyTerms, newPassword: string): void {
  const { name, original, isSealed, isDrill, restores } = args
  checkStackCopy(tx, args, tx.byDeployer)
  checkStackName(tx, name)
  const former = tx.stackCopies.get(name)
  const hasEnded = former?.state === 'removing' || former?.state === 'removed'
  const lifetimeMs = args.lifetimeMs ?? (hasEnded ? undefined : former?.lifetimeMs)
  const isEmpty = clusterVersion(tx) >= emptyCopyFeature.since ? args.isEmpty : undefined
  const hosts = listSiteHosts(tx, original)
  const fields = {
    original,
    isSealed,
    restores,
    requestedAtMs: tx.clusterMs,
    originalHosts: tx.services.countBy('stack', original) > 0 ? hosts : (former?.originalHosts ?? []),
    ...(isDrill && { isDrill }),
    ...(isEmpty && { isEmpty }),
    ...(lifetimeMs !== undefined && { lifetimeMs }),
  }
  if (former === undefined) {
    // An earlier stack of this name may have left records, although the caller has seen that its volumes are gone.
    const state = listVolumeRecords(tx, name).length === 0 ? 'restoring' : 'clearing'
    tx.create('stackCopies', { id: name, ...fields, state, sitePassword: newPassword })
  } else {
    const cleared = {
      lifetimeMs,
      isEmpty,
      hasExpired: undefined,
      error: undefined,
      obstacle: undefined,
      restoreMs: undefined,
    }
    tx.update('stackCopies', name, { ...fields, ...cleared, state: 'clearing' })
  }

  // New services start in the order of their dependencies, so set-up jobs run on the new data before any site does.
  for (const { id } of tx.services.by('stack', name)) deleteService(tx, id)
  // The seal may have changed, and a network cannot.
  for (const { id } of tx.networks.by('stack', name)) tx.remove('networks', id)
  forgetRemovedStack(tx, name)
  for (const { id } of listRemovedServices(tx, name)) tx.remove('removedServices', id)
}

export const listVolumeRecords = (view: View, stack: string): readonly LocalVolume[] =>
  view.localVolumes.unsorted().filter(({ source }) => isNamedAfter(stack, source))

const listRemovedServices = (view: View, stack: string) =>
  view.removedServices.list().filter((service) => getStackName(service) === stack)

/**
 * Checks that a stack may become a copy, or be refreshed.
 * @param byDeployer a deployer gains the rights to the name, so it must not be one that somebody may return to.
 */
export function checkStackCopy(
  view: View,
  { name, original, isDrill, replace }: Pick<Args, 'name' | 'original' | 'isDrill' | 'replace'>,
  byDeployer: boolean,
): void {
  requireFeature(view, stackCopyFeature)
  if (name === original)
    throw badRequest(`stack ${name} cannot be a copy of itself: give the copy another name`)
  if (!copyNamePattern.test(name))
    throw badRequest(
      `a copy cannot have the name "${name}", because it becomes part of a host name: use up to 40 of a-z, 0-9 and -`,
    )
  const source = view.stackCopies.get(original)
  if (source !== undefined)
    throw wrongState(`stack ${original} is a copy itself: copy ${source.original} instead`)
  if (view.services.countBy('stack', original) + listRemovedServices(view, original).length === 0)
    throw stackNotFound(original)

  const former = view.stackCopies.get(name)
  const isTaken =
    former === undefined
      ? isInUse(view, name) || (byDeployer && isRemembered(view, name))
      : former.original !== original || former.isDrill !== isDrill
  if (isTaken) throw createTakenError(name, original)
  if (former !== undefined && former.state !== 'removed' && !replace)
    throw errorWithRemedies(
      'AlreadyExists',
    )`stack ${name} is already a copy of ${original}: to replace its data, add ${option('replace')}`
}

function createTakenError(name: string, original: string): SwarmError {
  const remove = quoteCommand(argv('skep down', name, { '--volumes': true }))
  return new SwarmError(
    'AlreadyExists',
    `the name ${name} is in use, and not for a copy of ${original}: choose another name, or delete that stack and its data with ${remove}`,
  )
}

function isInUse(view: View, name: string): boolean {
  return (
    [view.services, view.networks, view.secrets, view.configs].some(
      (table) => table.countBy('stack', name) > 0,
    ) ||
    view.stackCopies.by('original', name).some(({ state }) => state !== 'removed') ||
    // The caller has asked the other nodes.
    listVolumeRecords(view, name).some(
      ({ nodeId, users }) => users.length > 0 && view.nodes.get(nodeId)?.status.state !== 'ready',
    )
  )
}

function isRemembered(view: View, name: string): boolean {
  return (
    listRemovedServices(view, name).length > 0 ||
    view.removedStacks.get(name) !== undefined ||
    view.variables.countBy('stack', name) > 0 ||
    Boolean(view.stacks.get(name)?.grants.length) ||
    view.users.list().some(({ stacks }) => stacks.includes(name))
  )
}

/** Removes a copy's objects, and asks the leader to delete its volumes. Does nothing for another stack. */
export function removeStackCopy(parts: ControlContext['parts'], tx: Tx, name: string): void {
  if (tx.stackCopies.get(name) !== undefined) Array.from(removeObjects(parts, tx, name, true))
}

export function expireStackCopy(parts: ControlContext['parts'], tx: Tx, { id, isDrill }: StackCopy): void {
  removeStackCopy(parts, tx, id)
  if (!isDrill && clusterVersion(tx) >= removedCopyFeature.since)
    tx.update('stackCopies', id, { hasExpired: true })
}

/**
 * Deletes the traces of a copy whose volumes are gone, so that previews do not pile up in the store. Its own variables
 * stay, or the next copy would run on the original's keys.
 */
export function forgetStackCopy(tx: Tx, { id: name, original, isDrill, hasExpired }: StackCopy): void {
  for (const { id } of listRemovedServices(tx, name)) tx.remove('removedServices', id)
  if (tx.removedStacks.get(name) !== undefined) tx.remove('removedStacks', name)
  if (tx.stacks.get(name)?.grants.length === 0) tx.remove('stacks', name)

  // The record keeps a deployment without `--from` from making an ordinary stack, and lets deployers use the name again.
  const keepsName = !isDrill && (hasExpired || tx.variables.countBy('stack', name) > 0)
  if (!keepsName || clusterVersion(tx) < removedCopyFeature.since) return tx.remove('stackCopies', name)
  const cleared = {
    restores: [],
    lifetimeMs: undefined,
    restoreMs: undefined,
    error: undefined,
    obstacle: undefined,
  }
  tx.update('stackCopies', name, { ...cleared, state: 'removed', isEmpty: true })
  forgetOldestExpired(tx, original)
}

function forgetOldestExpired(tx: Tx, original: string): void {
  const expired = tx.stackCopies
    .by('original', original)
    .filter(({ id, state }) => state === 'removed' && tx.variables.countBy('stack', id) === 0)
    .toSorted((a, b) => b.updatedAtMs - a.updatedAtMs)
  for (const { id } of expired.slice(maxExpiredCopies)) tx.remove('stackCopies', id)
}
