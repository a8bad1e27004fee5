// Wrappers around `Control`, the cluster's write API. Only the leader can write, so a follower forwards each call to
// it, as a method name and JSON arguments.

import type { Control, WriteArgs } from './control/interface.js'
import type { ApiCaller } from '../model/access/access.js'
import {
  features,
  listFeaturesOfLabels,
  requireFeature,
  type VersionView,
} from '../model/cluster/cluster-version.js'
import { clusterError } from '../model/errors.js'
import type { ServiceSpec } from '../model/spec/index.js'

/** The `Control` methods that a follower can forward to the leader. */
const names: Readonly<Record<keyof Control, true>> = {
  createService: true,
  updateService: true,
  rollbackService: true,
  runJob: true,
  operateService: true,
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
  createVolume: true,
  updateVolume: true,
  removeVolume: true,
  moveVolume: true,
  cancelVolumeMove: true,
  useVolume: true,
  forgetVolume: true,
  deployStack: true,
  operateStack: true,
  removeStack: true,
  createStackCopy: true,
  acknowledgeProblem: true,
  noteBackup: true,
  noteWitnessCheck: true,
  setBackupTarget: true,
  startBackup: true,
  startDrill: true,
  restoreVolume: true,
  restoreSet: true,
  restoreLostData: true,
  drainNode: true,
  cancelOperation: true,
  rotateKeys: true,
  addUser: true,
  inviteUser: true,
  registerPasskey: true,
  signIn: true,
  signOut: true,
  removeUser: true,
  changeGrants: true,
  changeVariables: true,
  uploadImage: true,
  noteRequest: true,
  updateSwarm: true,
}

/** A `Control` call that a follower forwards to the leader. */
export interface ForwardedWrite {
  readonly name: keyof Control
  readonly args: unknown
  /** The API user who made the request. Absent for skepd's own writes. */
  readonly caller?: ApiCaller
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
  return buildControl((name, args) => (leads() ? getWrite(local, name)(args) : forward(name, args)))
}

/**
 * Returns a `Control` that refuses a write if its method or labels need a feature that some manager's skepd is too old
 * for, according to the cluster version in `view`.
 * @param mustAllow throws to refuse a write for another reason.
 */
export function gatedControl(
  control: Control,
  view: VersionView,
  mustAllow?: (name: keyof Control) => void,
): Control {
  return buildControl(async (name, args) => {
    mustAllow?.(name)
    const needed = [
      ...features.filter(({ writes }) => writes?.includes(name)),
      ...extractLabelledSpecs(name, args).flatMap(({ Labels, TaskTemplate }) =>
        listFeaturesOfLabels({ ...Labels, ...TaskTemplate?.ContainerSpec?.Labels }),
      ),
    ]
    for (const feature of needed) requireFeature(view, feature)
    return getWrite(control, name)(args)
  })
}

/**
 * Runs a follower's forwarded write on the leader.
 * @param controlFor returns the leader's `Control`, given a lookup of the follower's local networks.
 * @throws {SwarmError} Unimplemented for an unknown method name.
 */
export function applyForwarded(
  controlFor: (findLocalNetwork: (nameOrId: string) => Promise<string | undefined>) => Control,
  {
    name,
    args,
    localNetworks,
  }: Pick<ForwardedWrite, 'localNetworks'> & { readonly name: string; readonly args?: unknown },
): Promise<unknown> {
  if (!Object.hasOwn(names, name)) {
    throw clusterError('Unimplemented', `the leader knows no write ${name}`)
  }
  const known = new Map(Object.entries(localNetworks))
  const control = controlFor((nameOrId) => Promise.resolve(known.get(nameOrId)))
  return getWrite(control, name as keyof Control)(args)
}

export function extractServiceSpec(name: keyof Control, args: unknown): ServiceSpec {
  if (name !== 'createService' && name !== 'updateService') return {}
  return (args as WriteArgs<typeof name>).spec
}

function extractLabelledSpecs(
  name: keyof Control,
  args: unknown,
): readonly Pick<ServiceSpec, 'Labels' | 'TaskTemplate'>[] {
  if (name === 'deployStack') return (args as WriteArgs<typeof name>).stack.services
  if (name !== 'updateSwarm') return [extractServiceSpec(name, args)]
  const { spec } = args as WriteArgs<typeof name>
  // An older manager cannot read `skep.allow` if that names a newer option, so each option counts as its label.
  const options = spec.Labels?.['skep.allow']?.split(',') ?? []
  return [spec, { Labels: Object.fromEntries(options.map((option) => [`skep.${option.trim()}`, ''])) }]
}

/** Builds a `Control` from one function for all writes. */
export function buildControl(write: (name: keyof Control, args: unknown) => Promise<unknown>): Control {
  // This runs for each request. Start from a copy of `names`, because V8 copies an object much faster than it adds this
  // many members to an empty one.
  const control: Record<keyof Control, unknown> = { ...names }
  for (const name of Object.keys(names) as (keyof Control)[])
    control[name] = (args: unknown) => write(name, args)
  return control as Control
}

export function getWrite(control: Control, name: keyof Control): Write {
  return control[name] as Write
}
