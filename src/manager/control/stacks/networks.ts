import { isDeepStrictEqual } from 'node:util'
import { newId } from '../../../env/id.js'
import { isNamedAfter } from '../../../model/access/access.js'
import { getStackVisibility } from '../../../model/access/visibility.js'
import { wrongState } from '../../../model/errors.js'
import type { Network } from '../../../model/objects.js'
import type { NetworkSpec } from '../../../model/spec/index.js'
import { getStackName } from '../../../model/stacks/stack.js'
import type { Tx } from '../../../store/store.js'
import type { ControlContext } from '../context.js'
import type { StackChange, WriteArgs } from '../interface.js'
import { normaliseNetworkSpec, validateNetworkSpec } from '../network-spec.js'
import { addNetwork, findObstacleToRemoval } from '../networks.js'
import { nameConflict, formatOwner } from './ownership.js'

type Args = WriteArgs<'deployStack'>

/**
 * Creates a network of a stack, or checks the existing one. As in Compose, projects share a network if they give it the
 * same `name`.
 * @throws {SwarmError} as `addNetwork`; AlreadyExists; FailedPrecondition if the existing network has other settings.
 */
export function applyNetwork(
  { env }: ControlContext,
  tx: Tx,
  { name: stack, networkPlugins = [] }: Args,
  sent: NetworkSpec,
): StackChange {
  const spec = normaliseNetworkSpec(sent)
  const name = spec.Name ?? ''
  const [existing] = tx.networks.by('name', name.toLowerCase())
  if (existing === undefined) {
    addNetwork(tx, { id: newId(env), spec }, networkPlugins.includes(spec.Driver ?? ''))
    return { kind: 'network', name, action: 'create' }
  }
  const owner = getStackName(existing)
  // A name such as `STACK_default` is meant to be private to the stack, so another owner is a conflict, not sharing.
  if (owner !== stack && isNamedAfter(stack, name)) throw nameConflict(tx.visibility, 'network', name, owner)
  checkSameSettings(existing, spec)
  const { Labels = {}, Attachable = false } = spec
  const isAttachable = existing.spec.Attachable ?? false
  if (owner !== stack) {
    const shared = `shared: it belongs to ${formatOwner(tx.visibility, owner)}`
    const note = Attachable && !isAttachable ? `${shared}, and only services can join it` : shared
    return { kind: 'network', name, action: 'keep', note }
  }
  const changed: string[] = []
  if (!isDeepStrictEqual(existing.spec.Labels, spec.Labels)) changed.push('labels')
  if (Attachable !== isAttachable) changed.push(`attachable: ${isAttachable} -> ${Attachable}`)
  if (changed.length === 0) return { kind: 'network', name, action: 'keep' }
  validateNetworkSpec(spec, true)
  tx.update('networks', existing.id, { spec: { ...existing.spec, Labels, Attachable } })
  return { kind: 'network', name, action: 'update', note: changed.join(', ') }
}

function checkSameSettings({ spec: existing }: Network, desired: NetworkSpec): void {
  const before = getImmutableSettings(existing)
  const changed: string[] = []
  for (const [key, value] of Object.entries(getImmutableSettings(desired))) {
    if (isDeepStrictEqual(value, before[key])) continue
    changed.push(`${key}: ${JSON.stringify(before[key])} -> ${JSON.stringify(value)}`)
  }
  if (changed.length === 0) return
  throw wrongState(
    `network ${existing.Name} cannot change (${changed.join(', ')}): give it a new \`name\`, and its services move to the new network. Or remove the network and its services first`,
  )
}

/** Returns a network's immutable settings, under their Compose keys. */
function getImmutableSettings(spec: NetworkSpec): Readonly<Record<string, unknown>> {
  return {
    driver: spec.Driver,
    driver_opts: spec.Options ?? {},
    internal: spec.Internal ?? false,
    enable_ipv4: spec.EnableIPv4 ?? true,
    enable_ipv6: spec.EnableIPv6 ?? false,
    'ipam.driver': spec.IPAM?.Driver || 'default',
    'ipam.options': spec.IPAM?.Options ?? {},
    'ipam.config': spec.IPAM?.Config ?? [],
    ingress: spec.Ingress ?? false,
    config_from: spec.ConfigFrom?.Network ?? '',
  }
}

/**
 * Handles the networks that the stack no longer defines. With `prune`, removes them, unless `docker network rm` would
 * refuse to. Those that remain get the action `leave`.
 */
export function* dropNetworks(
  tx: Tx,
  { name: stack, stack: { networks }, prune }: Args,
): Generator<StackChange> {
  const names = new Set(networks.map(({ Name }) => Name))
  for (const network of tx.networks.by('stack', stack)) {
    const { Name: name } = network.spec
    if (names.has(name)) continue
    if (!prune) {
      yield { kind: 'network', name, action: 'leave' }
      continue
    }
    const obstacle = findObstacleToRemoval(tx, network, getStackVisibility(stack))
    if (obstacle !== undefined) {
      yield { kind: 'network', name, action: 'leave', note: `not removed yet: ${obstacle}`, isDeferred: true }
      continue
    }
    tx.remove('networks', network.id)
    yield { kind: 'network', name, action: 'remove' }
  }
}
