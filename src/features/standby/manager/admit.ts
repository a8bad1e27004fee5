// Refuses the specs with `skep.standby` that could not work, or would lose writes.
import { posix } from 'node:path'
import { wrongState } from '../../../model/errors.js'
import { parseImageReference } from '../../../model/images/image-reference.js'
import { badLabel } from '../../../model/labels/index.js'
import { joinedNetworks } from '../../../model/networks/joined-networks.js'
import type { Service, StandbyPair } from '../../../model/objects.js'
import { hasStandby, standbyLabel } from '../../../model/services/standby.js'
import type { ContainerSpec, ServiceSpec } from '../../../model/spec/index.js'
import { isLive } from '../../../model/tasks/task-predicates.js'
import { findDatabaseMount } from '../../../model/volumes/database-mounts.js'
import { buildReplicaIdentity } from '../../../model/volumes/local-volumes.js'
import type { Tx, View } from '../../../store/store.js'
import { findPairHostname, listPairCopies } from './lookup.js'
import { isOwnOverlay } from './members.js'
import { retireStandby, writeRoles } from './pairs.js'

/** The first version of PostgreSQL with `wal_keep_size`, and in which a standby changes its primary without a restart. */
const oldestMajor = 13

/** See `ControlPart.admitService`. */
export function admitStandby(tx: Tx, service: Service, before: ServiceSpec | undefined): void {
  const { spec } = service
  const pair = tx.standbyPairs.get(spec.Name)
  if (hasStandby(spec.Labels)) {
    const need = findUnmetNeed(tx, service)
    if (need !== undefined) throw badLabel(standbyLabel, `label ${standbyLabel} needs ${need}`)
    if (!hasStandby(before?.Labels)) checkCanAdd(tx, service, before)
    else checkMajorStays(spec, before)
    // The replica that runs must stay in DNS.
    if (pair === undefined) writeRoles(tx, createPair(tx, service), () => undefined)
  } else if (pair !== undefined) {
    checkCanRemove(tx, service, pair)
    retireStandby(tx, pair)
  }
}

/** See `ManagerPart.updateWarnings`. */
export function warnOfScaling(view: View, { Name = '', Labels, Mode }: ServiceSpec): readonly string[] {
  const keepsStandby = hasStandby(Labels) && view.standbyPairs.get(Name) !== undefined
  if (!keepsStandby || Mode?.Replicated?.Replicas !== 1) return []
  return [`${Name} keeps its standby as a second replica. To end that, remove the label ${standbyLabel}`]
}

/** If exactly one replica has data, it is the primary. Otherwise their files decide. */
export function createPair(tx: Tx, { spec: { Name: id } }: Service): StandbyPair {
  const [primarySlot = 1, ...others] = ([1, 2] as const).filter(
    (slot) => listPairCopies(tx, id, slot).length > 0,
  )
  const isKnown = listPairCopies(tx, id, primarySlot).length > 0 && others.length === 0
  return tx.create('standbyPairs', { id, epoch: 1, generation: isKnown ? 1 : 0, primarySlot, sync: 'off' })
}

function findUnmetNeed(view: View, service: Service): string | undefined {
  const { Labels = {}, Mode, TaskTemplate = {}, EndpointSpec } = service.spec
  const { ContainerSpec: container = {}, RestartPolicy: { Condition, MaxAttempts = 0 } = {} } = TaskTemplate
  const replicas = Mode?.Replicated?.Replicas
  if (replicas !== 0 && replicas !== 2) return 'a replicated service with one replica. Skep adds the second'
  if (findDatabaseMount(buildReplicaIdentity(service, 1))?.storage !== 'local')
    return "the database in a local volume or host path with a fixed name: mount one at the image's data directory, or set PGDATA"
  if (!joinedNetworks(service.spec).some(({ Target }) => isOwnOverlay(view, Target)))
    return 'an overlay network, in which the standby reaches the primary'
  if (!endsInServer(container))
    return 'a command that starts postgres itself, without a shell, because Skep appends an option'
  if ((findMajor(container) ?? oldestMajor) < oldestMajor) return `PostgreSQL ${oldestMajor} or newer`
  if (Condition === 'none' || MaxAttempts > 0)
    return 'a service that restarts: set its restart condition to any or on-failure, without a limit of attempts'
  if (EndpointSpec?.Ports?.some(({ PublishMode }) => PublishMode === 'host'))
    return 'ports in the mode ingress, because a host port would lead to the standby too'
  const rival = ['skep.failover', 'skep.ip', 'skep.network-mode'].find((name) => Labels[name] !== undefined)
  return rival && `a service without the label ${rival}`
}

function endsInServer({ Command = [], Args = [] }: ContainerSpec): boolean {
  const words = [...Command, ...Args]
  return (
    (words[0] ?? '-').startsWith('-') ||
    words.some((word) => posix.basename(word) === 'postgres' && !word.includes(' '))
  )
}

/** Reads the major version from a tag of the official image, such as `postgres:18.1-alpine`. Containers check the rest. */
function findMajor({ Image = '' }: ContainerSpec = {}): number | undefined {
  const { path = '', tag = '' } = parseImageReference(Image) ?? {}
  const major = posix.basename(path) === 'postgres' ? /^\d\d?(?!\d)/.exec(tag)?.[0] : undefined
  return major === undefined ? undefined : Number(major)
}

function checkMajorStays(spec: ServiceSpec, before: ServiceSpec | undefined): void {
  const [from, to] = [before, spec].map((some) => findMajor(some?.TaskTemplate?.ContainerSpec))
  if (from === undefined || to === undefined || from === to) return
  throw wrongState(
    `PostgreSQL ${to} cannot follow ${from} as a standby: remove the label ${standbyLabel}, upgrade the database with pg_upgrade or a dump, and add the label again`,
  )
}

function checkCanAdd(view: View, { id, spec }: Service, before: ServiceSpec | undefined): void {
  if (view.standbyPairs.get(spec.Name) !== undefined && before === undefined) return
  if (view.standbyPairs.get(spec.Name) !== undefined)
    throw wrongState(`the former standby of ${spec.Name} is still being removed: wait for that update to end`)
  if (view.nodes.unsorted().filter(({ witness }) => !witness).length < 2)
    throw wrongState(
      `label ${standbyLabel} needs a second node for the standby: add one with 'skep host add USER@HOST'`,
    )
  const hasOtherSlots =
    (before?.Mode?.Replicated?.Replicas ?? 1) > 1 ||
    view.tasks.by('service', id).some((task) => task.slot > 2 && isLive(task))
  if (hasOtherSlots)
    throw wrongState(
      `label ${standbyLabel} needs a database in the first replica alone: scale ${spec.Name} to 1 first`,
    )
}

function checkCanRemove(view: View, { spec }: Service, { id, isPromoting, primarySlot }: StandbyPair): void {
  if (spec.Mode?.Replicated === undefined || (spec.Mode.Replicated.Replicas ?? 1) > 1)
    throw wrongState(
      `${id} has the data of a primary and its standby: without the label ${standbyLabel}, it must have one replica`,
    )
  if (isPromoting)
    throw wrongState(
      `the standby of ${id} on ${findPairHostname(view, id, primarySlot)} is taking over: keep the label ${standbyLabel} until it has`,
    )
}
