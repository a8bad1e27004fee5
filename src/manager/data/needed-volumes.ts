// An engine takes a volume without a container for unused. But a service that is stopped, scaled to 0 or between two
// runs still needs its data. This file says which volumes of a node `docker volume prune` and `rm` must leave alone.
import { groupBy } from '../../env/group-by.js'
import type { KeptVolume, LocalVolume, Node, Service, Task } from '../../model/objects.js'
import { listLiveReleases } from '../../model/services/releases.js'
import { isGlobal } from '../../model/services/service-mode.js'
import { isLive, isMarkedForRemoval } from '../../model/tasks/task-predicates.js'
import { argv, quoteCommand } from '../../model/text/shell.js'
import {
  getFormerUsers,
  buildReplicaIdentity,
  getDataId,
  getMountTarget,
  isChosen,
  isCurrent,
  volumeKey,
  volumeOnNode,
} from '../../model/volumes/local-volumes.js'
import { isData, isDeclaredScratch } from '../../model/volumes/mount-kinds.js'
import {
  findOriginalName,
  hasEnded,
  setAsideName,
  stagingVolumeName,
} from '../../model/volumes/volume-move.js'
import { slotKey } from '../../store/index-keys.js'
import type { View } from '../../store/schema.js'
import type { NeededVolume } from '../../wire/calls/prune-call.js'
import { mustComplete } from '../policy/completion.js'
import { nodeArgument } from '../policy/node-argument.js'
import { findLastOwner, listAnonymousVolumes } from './anonymous.js'
import { findReplicaService, isOnHost, listCopies } from './copies.js'
import { isKnownData, listLeftVolumes, type VolumeWithOwner } from './kept-volumes.js'
import { isNonLocal, mayMount } from './mounts.js'

/** A volume that a service has, or will have, at a path of its container. */
export interface ServiceVolume {
  readonly name: string
  readonly service: Service
  readonly target: string
  /** True if the mount names a volume plugin. */
  readonly hasPlugin?: boolean
}

/** Returns those of a node's volumes that a prune must skip. The ones with a `refusal` cannot be removed by name either. */
export function listNeededVolumes(view: View, node: Node, names: readonly string[]): NeededVolume[] {
  const needs = new VolumeNeeds(view, node)
  return names.flatMap((name): NeededVolume | [] => {
    const refusal = needs.findRefusal(name)
    if (refusal !== undefined) return { name, refusal: `volume ${name} ${refusal}` }
    return needs.mayBeWanted(name) ? { name } : []
  })
}

/** An anonymous volume, with the task that has it or will get it. */
export interface VolumeOfTask extends ServiceVolume {
  readonly task: Task
}

/** Lists the anonymous volumes on a node that pass to the next task of their slot. */
export function listInheritableVolumes(view: View, nodeId: string): readonly VolumeOfTask[] {
  const volumes: VolumeOfTask[] = []
  for (const task of view.tasks.by('node', nodeId)) {
    const service = view.services.get(task.serviceId)
    // A replica that was scaled away has left its volumes behind.
    if (service === undefined || mustComplete(view, service) || isMarkedForRemoval(task)) continue
    const { inherited = [], offered = [] } = (isLive(task) && task.assignment) || {}
    const own = listAnonymousVolumes(task)
    const isOwner = own.length > 0 && findLastOwner(view.tasks.by('slot', slotKey(task)))?.id === task.id
    for (const { name, target } of isOwner ? own : [...inherited, ...offered])
      if (!isDeclaredScratch(service.spec, target)) volumes.push({ name, service, target, task })
  }
  return volumes
}

type LeftVolume = VolumeOfTask & KeptVolume & Pick<VolumeWithOwner, 'isTemporary'>

/** Lists the anonymous volumes that replicas have left behind on a node. */
export function listVolumesLeftOn(view: View, nodeId: string): readonly LeftVolume[] {
  const owners = view.tasks.by('node', nodeId).filter(({ status }) => status.container?.volumes)
  const services = new Set(owners.flatMap(({ serviceId }) => view.services.get(serviceId) ?? []))
  return [...services].flatMap((service) =>
    listLeftVolumes(view, service)
      .filter(({ owner }) => owner.nodeId === nodeId)
      .map(({ volume, owner, ...rest }) => ({ ...volume, ...rest, service, task: owner })),
  )
}

/** The swarm's claims on the volumes of one node, indexed by name. */
class VolumeNeeds {
  readonly #view: View
  readonly #node: Node
  readonly #mounts: ReadonlyMap<string, readonly ServiceVolume[]>
  readonly #inheritable: ReadonlyMap<string, readonly ServiceVolume[]>
  readonly #left: ReadonlyMap<string, readonly ServiceVolume[]>
  /** A host that has joined again also has the copies of its former node. */
  readonly #copies: ReadonlyMap<string, readonly LocalVolume[]>
  readonly #moving = new Set<string>()
  readonly #failedOver = new Set<string>()

  constructor(view: View, node: Node) {
    this.#view = view
    this.#node = node
    const byName = (volumes: readonly ServiceVolume[]) => groupBy(volumes, ({ name }) => name)
    this.#mounts = byName(view.services.unsorted().flatMap((service) => listNamedVolumes(service, node)))
    this.#inheritable = byName(listInheritableVolumes(view, node.id))
    this.#left = byName(listVolumesLeftOn(view, node.id))
    this.#copies = groupBy(
      view.localVolumes.unsorted().filter((copy) => copy.type === 'volume' && isOnHost(view, copy, node)),
      (copy) => volumeOnNode(copy, node).source,
    )
    for (const move of view.volumeMoves.unsorted()) {
      for (const name of move.volumes) {
        if (move.failover && move.from.nodeId === node.id) this.#failedOver.add(name)
        if (hasEnded(move) || ![move.from.nodeId, move.to.nodeId].includes(node.id)) continue
        this.#moving.add(name).add(stagingVolumeName(name, move.id)).add(setAsideName(name, move.id))
      }
    }
  }

  /** Says why the volume must not be removed, and what to do instead. The text follows the volume's name. */
  findRefusal(name: string): string | undefined {
    const copies = this.#copies.get(name) ?? []
    if (this.#moving.has(name) || copies.some(({ lock }) => lock !== undefined))
      return 'is in use by a backup, a move or a restore: wait until that has ended'

    const onNode = { '--node': nodeArgument(this.#view, this.#node) }
    const chosen = copies.find(isChosen)
    const owners = this.#listOwners(name, chosen)
    if (owners.length > 0) {
      const names = [...new Set(owners.map(({ spec }) => spec.Name))].sort()
      const removal = `has the data of service ${names.join(', ')}. To delete it, first run ${quoteCommand(argv('docker service rm', ...names))}`
      if (chosen === undefined || chosen.nodeId !== this.#node.id) return removal
      return `${removal}. To keep the service and start it empty, scale it to 0, and first run ${quoteCommand(argv('skep volume forget', chosen.source, onNode))}`
    }

    const [left] = this.#left.get(name) ?? []
    if (left !== undefined)
      return `has files that service ${left.service.spec.Name} has left in ${left.target}. To delete them, run ${quoteCommand(argv('skep volume rm', name, onNode))}`
    if (!this.#mounts.has(name)) return undefined
    if (copies.some(({ state }) => state?.kind === 'newer'))
      return `has newer files than those that the restored swarm has started on. To delete them, first run ${quoteCommand(argv('skep volume forget', name, onNode))}`
    if (this.#failedOver.has(name) && copies.some((copy) => !isCurrent(copy)))
      return `has writes that a failover has left behind. To delete them, run ${quoteCommand(argv('skep volume rm', name, onNode))}`
    return undefined
  }

  /** Whether the volume may have files that a service's user still wants, such as an old copy. */
  mayBeWanted(name: string): boolean {
    const original = findOriginalName(name) ?? name
    return [name, original].some((one) => this.#isMountedAsData(one) || this.#isRecorded(one))
  }

  /** Lists the services whose next task would start on this volume. */
  #listOwners(name: string, chosen: LocalVolume | undefined): readonly Service[] {
    const view = this.#view
    const inheritors = (this.#inheritable.get(name) ?? []).map(({ service }) => service)
    const mounts = this.#mounts.get(name) ?? []
    if (chosen !== undefined) {
      const users = chosen.users
        .filter((replica) => mayMount(view, replica, chosen))
        .flatMap((replica) => findReplicaService(view, replica) ?? [])
        .filter((service) => !isNowScratch(service, chosen))
      const others = mounts.filter(({ service, target }) => isData(service.spec, { type: 'volume', target }))
      return [...inheritors, ...users, ...others.map(({ service }) => service)]
    }
    // Without a record, as for a service that was migrated with no replicas, only the path shows that this is data.
    const isDecided =
      listCopies(view, { type: 'volume', source: name }).some(isChosen) ||
      this.#copies.get(name)?.some((copy) => !isCurrent(copy) || getFormerUsers(copy) !== undefined)
    if (isDecided) return inheritors
    // A plugin's volume has no record either. Its removal on any node may delete the files of all nodes.
    const isOnNoDisk = isNonLocal(view, volumeKey({ type: 'volume', source: name }))
    const known = mounts.filter(({ service, target, hasPlugin }) =>
      hasPlugin || isOnNoDisk ? !isDeclaredScratch(service.spec, target) : isKnownData(service, target),
    )
    return [...inheritors, ...known.map(({ service }) => service)]
  }

  /** A global or stopped service comes back to its volumes, even if it would not wait for them. */
  #isMountedAsData(name: string): boolean {
    return (this.#mounts.get(name) ?? []).some(
      ({ service: { spec, isStopped }, target }) =>
        isData(spec, { type: 'volume', target }) || isGlobal(spec) || isStopped === true,
    )
  }

  /** Whether an existing service has written the volume. An update may have dropped the mount since. */
  #isRecorded(name: string): boolean {
    return (this.#copies.get(name) ?? []).some((copy) =>
      copy.mountedBy.some(({ serviceId }) => {
        const service = this.#view.services.get(serviceId)
        return service !== undefined && !isNowScratch(service, copy)
      }),
    )
  }
}

/** Lists the volumes that a service's first replica mounts by name, except those that a label declares as scratch. */
function listNamedVolumes(service: Service, node: Node): readonly ServiceVolume[] {
  const replica = buildReplicaIdentity(service, isGlobal(service.spec) ? 0 : 1)
  const { Labels = {} } = service.spec
  return listLiveReleases(service)
    .flatMap(({ spec }) => spec.TaskTemplate?.ContainerSpec?.Mounts ?? [])
    .filter((mount) => mount.Type === 'volume' && !isDeclaredScratch({ Labels }, getMountTarget(mount)))
    .map((mount) => {
      const { source } = volumeOnNode({ type: 'volume', source: getDataId(mount, replica).source }, node)
      const hasPlugin = (mount.VolumeOptions?.DriverConfig?.Name || 'local') !== 'local'
      return { name: source, service, target: getMountTarget(mount), hasPlugin }
    })
}

/** Whether a service has declared the mounts through which it has used a copy as scratch. */
function isNowScratch({ spec }: Service, { mountedBy }: LocalVolume): boolean {
  const mounts = mountedBy.filter(({ serviceName }) => serviceName === spec.Name)
  return mounts.length > 0 && mounts.every(({ target }) => isDeclaredScratch(spec, target))
}
