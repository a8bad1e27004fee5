import type { Control } from './control/interface.js'
import { labelFeatures, type Feature } from '../model/cluster-version.js'
import { publishAddrLabel } from '../model/network-labels.js'
import { clusterError } from '../model/errors.js'
import type { ServiceSpec } from '../model/spec/index.js'

/**
 * The `Control` methods that a follower can forward to the leader. Each maps to the cluster feature that it requires,
 * or to `true` if it requires none.
 */
const names: Readonly<Record<keyof Control, true | Feature>> = {
  createService: true,
  updateService: true,
  rollbackService: true,
  runJob: 'cron',
  removeService: true,
  requestRebalance: true,
  updateNode: true,
  removeNode: true,
  createNetwork: true,
  removeNetwork: true,
  createSecret: true,
  updateSecret: true,
  removeSecret: true,
  createConfig: true,
  updateConfig: true,
  removeConfig: true,
  createVolume: 'clusterVolumes',
  updateVolume: true,
  removeVolume: true,
  moveVolume: 'volumeMoves',
  cancelVolumeMove: 'volumeMoves',
  forgetVolume: 'volumeMoves',
  deployStack: true,
  noteBackup: true,
  updateSwarm: true,
}

/** A `Control` call that a follower forwards to the leader. */
export interface ForwardedWrite {
  readonly name: keyof Control
  readonly args: unknown
  /**
   * The host-local networks that the call refers to, as found on the follower's container engine. They are sent along
   * because the leader cannot look them up.
   */
  readonly localNetworks: Readonly<Record<string, string>>
}

/** Forwards a write to the leader. Rejects with the error of the leader's `Control`. */
export type Forward = (write: ForwardedWrite) => Promise<unknown>

type Write = (args: unknown) => Promise<unknown>

/** Returns a `Control` that writes locally on the leader, and forwards to the leader otherwise. */
export function forwardingControl(
  local: Control,
  leads: () => boolean,
  forward: (name: keyof Control, args: unknown) => Promise<unknown>,
): Control {
  return controlOf((name, args) => (leads() ? writeOf(local, name)(args) : forward(name, args)))
}

/** Calls `check` before each write, once for each feature that the write uses. `check` throws to refuse it. */
export function gatedControl(control: Control, check: (feature: Feature) => void): Control {
  return controlOf(async (name, args) => {
    for (const feature of featuresOfWrite(name, args)) check(feature)
    return writeOf(control, name)(args)
  })
}

/** Returns the version-gated features that a write needs, because of its method or the labels in its specs. */
export function featuresOfWrite(name: keyof Control, args: unknown): readonly Feature[] {
  const own = names[name]
  const specs = labelledSpecsIn(name, args)
  const labels = specs.flatMap(({ Labels, TaskTemplate }) =>
    Object.keys({ ...Labels, ...TaskTemplate?.ContainerSpec?.Labels }),
  )
  // A `=` in this label sets the publish address of an individual port. An older leader does not understand that
  // syntax, and would publish the ports on all addresses.
  const namesPorts = specs.some(({ Labels }) => String(Labels?.[publishAddrLabel]).includes('='))
  return [
    ...(own === true ? [] : [own]),
    ...labels.flatMap((label) => labelFeatures.get(label) ?? []),
    ...(namesPorts ? (['portAddresses'] as const) : []),
  ]
}

/**
 * Runs a follower's forwarded write on the leader.
 * @param controlFor returns the leader's `Control`, given a lookup of the follower's local networks.
 * @throws {SwarmError} Unimplemented for an unknown method name.
 */
export function applyForwarded(
  controlFor: (findLocalNetwork: (nameOrId: string) => Promise<string | undefined>) => Control,
  call: unknown,
): Promise<unknown> {
  const { name, args, localNetworks } = (typeof call === 'object' && call !== null ? call : {}) as Record<
    string,
    unknown
  >
  if (typeof name !== 'string' || !Object.hasOwn(names, name)) {
    throw clusterError('Unimplemented', `the leader knows no write ${String(name)}`)
  }
  const known = new Map(Object.entries(localNetworks ?? {}))
  const control = controlFor((nameOrId) => {
    const found: unknown = known.get(nameOrId)
    return Promise.resolve(typeof found === 'string' ? found : undefined)
  })
  return writeOf(control, name as keyof Control)(args)
}

export function serviceSpecIn(name: keyof Control, args: unknown): ServiceSpec {
  if (name !== 'createService' && name !== 'updateService') return {}
  return (args as Parameters<Control[typeof name]>[0]).spec
}

function labelledSpecsIn(
  name: keyof Control,
  args: unknown,
): readonly Pick<ServiceSpec, 'Labels' | 'TaskTemplate'>[] {
  if (name === 'deployStack') return (args as Parameters<Control[typeof name]>[0]).stack.services
  if (name === 'updateSwarm') return [(args as Parameters<Control[typeof name]>[0]).spec]
  return [serviceSpecIn(name, args)]
}

function controlOf(write: (name: keyof Control, args: unknown) => Promise<unknown>): Control {
  const writes = Object.keys(names) as (keyof Control)[]
  return Object.fromEntries(
    writes.map((name): [string, Write] => [name, (args) => write(name, args)]),
  ) as Record<keyof Control, Write> as Control
}

function writeOf(control: Control, name: keyof Control): Write {
  return control[name] as Write
}
