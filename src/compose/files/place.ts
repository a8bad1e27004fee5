import { isWithin, getMountTarget } from '../../model/volumes/local-volumes.js'
import { withDeclared } from '../../model/volumes/mount-kinds.js'
import { withPin } from '../../model/placement/pins.js'
import { mountName, type DataNode } from '../../model/volumes/service-data.js'
import { shippedFilesLabel } from '../../model/stacks/shipped-files.js'
import type { SecretSpec, ServiceSpec } from '../../model/spec/index.js'
import { noteText, type ServiceNote } from '../service-note.js'
import type { Project } from '../project.js'
import { archiveLimits, toArchive } from './archives.js'
import {
  createsSource,
  listBinds,
  isBlank,
  isScratchBind,
  isWritable,
  getMounts,
  nodeMount,
  overlap,
  resolveBindSource,
  type Bind,
  type BindDecision,
  type ProjectBind,
} from './binds.js'
import { locate, locateDeviceVolumes, writtenAt, type NodeBind, type WrittenPath } from './on-node.js'
import type { BindFacts } from './facts.js'
import { placeHostPaths } from './host-paths.js'
import { checkSameProject, projectPathsLabels, recordedPaths } from './project-paths.js'

export interface PlacedBinds {
  readonly services: readonly ServiceSpec[]
  /** The secrets that carry the project's bind-mounted files to the nodes, as archives. The services refer to them. */
  readonly secrets: readonly SecretSpec[]
  /** The path that each of these secrets carries, as the user wrote it, by the secret's name. */
  readonly paths: ReadonlyMap<string, string>
  /** One sentence for each bind mount, which explains to the user how it is handled. */
  readonly notes: readonly ServiceNote[]
  /** Like `notes`, for the mounts that may not have the files that the user expects. */
  readonly warnings: readonly string[]
  /** The mounts that were writable, and whose very files are now shipped. Replacing them loses no data. */
  readonly leaveData: readonly string[]
  readonly dataNodes: readonly DataNode[]
}

type Obstacle = Pick<NodeBind, 'reason' | 'remedy'>

/**
 * Makes a Compose project's bind mounts work in a swarm. See "Files of the project" in DESIGN.md.
 * @param isOneHost leaves out the notes that only say on which node a service runs.
 * @throws {ComposeError} if a mount's files cannot be made available on any node, or it is unclear which files it means.
 */
export async function placeBinds(
  project: Project,
  services: readonly ServiceSpec[],
  facts: BindFacts,
  isOneHost = false,
): Promise<PlacedBinds> {
  const { deployed, others, read, realPath } = facts
  const binds = listBinds(project, services)
  const root = realPath(project.directory) ?? project.directory
  const own = binds
    .filter(({ written }) => written['x-origin'] !== undefined)
    .map((bind) => ({
      ...bind,
      content: read(bind.source),
      isOutside: !isWithin(bind.source, project.directory) || !isWithin(realPath(bind.source) ?? root, root),
    }))
  const getRecordedPaths = (group: readonly ProjectBind[]) =>
    recordedPaths(group, deployed, (name) => resolveBindSource(project, name))
  // A service that may write to a directory above the whole project, such as `/home`, says nothing about the project.
  const concernsProject = ({ source }: WrittenPath) =>
    !isWithin(project.directory, source) || isWithin(source, project.directory)
  const written = (nodePath: string) => {
    const ownData = writtenAt(nodePath, deployed).filter(concernsProject)
    return ownData.length > 0 ? ownData : writtenAt(nodePath, others).filter(concernsProject)
  }
  const getNodePath = (bind: ProjectBind) => getRecordedPaths([bind])(bind.source)

  const missing = own.find(
    (bind) =>
      bind.content.kind === 'missing' &&
      !createsSource(bind.written) &&
      !deployed.some(({ spec }) => getMounts(spec).some(({ Source }) => Source === getNodePath(bind))),
  )
  if (missing !== undefined)
    throw missing.refusal(`cannot find ${missing.name}: create it, or set bind.create_host_path`)

  const isForeign = ({ writer }: WrittenPath) => !services.some(({ Name }) => Name === writer.spec.Name)
  const { shipped, unshipped } = ship(project.model.name, own, (bind) =>
    findShippingObstacle(bind, own, written(getNodePath(bind)).find(isForeign)),
  )
  const decisions = [...shipped]
  const hostPaths: Bind[] = binds.filter((bind) => bind.written['x-origin'] === undefined)
  for (const group of overlapping(unshipped)) {
    const onNode = group.map((bind) => ({ ...bind, nodePath: getRecordedPaths(group)(bind.source) }))
    const writers = group.filter(isWritable)
    const buildMount = (bind: NodeBind) => nodeMount(bind, bind.nodePath, writers.length > 0, deployed)
    if (writers.length > 0 && writers.every(isScratchBind)) {
      decisions.push(...onNode.map((bind) => ({ ...asScratch(bind), mount: buildMount(bind) })))
      continue
    }
    const { binds: located, ...location } = await locate(onNode, written, facts, project.directory)
    for (const bind of located) {
      if (written(bind.nodePath).length > 0) checkSameProject(project, bind, services, facts)
      if (!isScratchBind(bind))
        decisions.push({ bind, ...location, mount: buildMount(bind), follows: !isWritable(bind) })
      else if (writers.length > 0) decisions.push({ ...asScratch(bind), mount: buildMount(bind) })
      // Nothing ties this service to the files, so it can only stay away from the nodes without them.
      else hostPaths.push({ ...bind, source: bind.nodePath })
    }
  }
  decisions.push(...(await placeHostPaths(hostPaths, facts, project.directory)))

  const devices = await locateDeviceVolumes(project, services, facts)
  const listDecisions = (service: ServiceSpec) => decisions.filter(({ bind }) => bind.service === service)
  for (const service of services) mustBeOnOneNode(listDecisions(service))
  const remarks = (areWarnings: boolean) =>
    services
      .flatMap(listDecisions)
      .filter(({ isWarning = false }) => isWarning === areWarnings)
      .filter(({ isWarning, nodeId }) => isWarning || nodeId === undefined || !isOneHost)
      .map(({ bind, text }) => ({ serviceName: bind.service.Name ?? '', text: `${bind.name} ${text}` }))
  return {
    services: services.map((service) =>
      tied(applied(service, listDecisions(service)), listDecisions(service)),
    ),
    dataNodes: [
      ...decisions.flatMap(({ bind: { service, mount }, nodeId }) =>
        nodeId === undefined
          ? []
          : { serviceName: service.Name ?? '', target: getMountTarget(mount), nodeId },
      ),
      ...devices.map(({ note: _note, ...dataNode }) => dataNode),
    ],
    secrets: [
      ...new Map(shipped.flatMap(({ archive }) => (archive ? [[archive.Name, archive]] : []))).values(),
    ],
    paths: new Map(shipped.map(({ archive, bind }) => [archive?.Name ?? '', bind.name])),
    notes: [
      ...remarks(false),
      ...(isOneHost ? [] : devices).map(({ serviceName, note }) => ({ serviceName, text: note })),
    ],
    warnings: [...remarks(true).map(noteText), ...temporaryDirectoryWarnings(decisions)],
    leaveData: await shippedData(shipped, facts),
  }
}

/** Splits mounts into groups that share no files with each other. */
function overlapping<T extends ProjectBind>(binds: readonly T[]): readonly (readonly T[])[] {
  return binds.reduce<readonly (readonly T[])[]>((groups, bind) => {
    const joined = groups.filter((group) => group.some((other) => overlap(bind.source, other.source)))
    return [...groups.filter((group) => !joined.includes(group)), [...joined.flat(), bind]]
  }, [])
}

/** @throws {ComposeError} if the files of one service are on different nodes, so that it could run nowhere. */
function mustBeOnOneNode(decisions: readonly BindDecision[]): void {
  const [first, ...rest] = decisions.filter(({ nodeId }) => nodeId !== undefined)
  const apart = rest.find(({ nodeId }) => nodeId !== first?.nodeId)
  if (first === undefined || apart === undefined) return
  throw apart.bind.refusal(
    `${apart.bind.name} and ${first.bind.name} are on different nodes, but ${first.bind.service.Name} needs both. Run skep deploy on the node that has its data, or copy the files into the image`,
  )
}

/** Returns the mounts whose data is what this deployment ships, because the user has added `:ro` on the data's node. */
async function shippedData(
  shipped: readonly BindDecision[],
  { deployed, compare }: BindFacts,
): Promise<string[]> {
  const names = []
  for (const { service, source, target } of shipped.map(({ bind }) => bind)) {
    const before = deployed.find(({ spec }) => spec.Name === service.Name)
    const data = before?.data.find((stored) => stored.type === 'bind' && stored.target === target)
    if (data === undefined) continue
    const here = await compare(source, data.source)
    if (here.same && data.nodes.every(({ nodeId }) => nodeId === here.nodeId))
      names.push(mountName(service, target))
  }
  return names
}

/** Directories that many systems keep in memory, or clean regularly. */
const temporaryDirectories = ['/tmp', '/var/tmp', '/run', '/dev/shm']

/**
 * Warns about writable bind mounts under temporary directories such as `/tmp`, where CI systems often check out
 * projects.
 */
function temporaryDirectoryWarnings(decisions: readonly BindDecision[]): readonly string[] {
  return decisions.flatMap(({ bind, mount: { Source = '', ReadOnly } = {} }) =>
    bind.written['x-origin'] !== undefined &&
    ReadOnly !== true &&
    !isScratchBind(bind) &&
    temporaryDirectories.some((directory) => isWithin(Source, directory))
      ? `${bind.service.Name}: ${bind.name} is ${Source} on the node, so a reboot may delete its data. Use a named volume, or an absolute path that lasts`
      : [],
  )
}

/**
 * Packs the files of bind mounts into archives that are sent to the nodes. The other mounts are returned in
 * `unshipped`, each with the reason.
 */
function ship(
  stack: string,
  binds: readonly ProjectBind[],
  obstacleTo: (bind: ProjectBind) => Obstacle | undefined,
) {
  const shipped: BindDecision[] = []
  const unshipped: (ProjectBind & Obstacle)[] = []
  const sizes = new Map<string | undefined, number>()
  for (const bind of binds) {
    const obstacle = obstacleTo(bind)
    if (obstacle !== undefined) {
      unshipped.push({ ...bind, ...obstacle })
      continue
    }
    const archive = toArchive(stack, bind, binds)
    const size = Buffer.byteLength(archive.Data ?? '', 'base64')
    const total = [...new Map(sizes).set(archive.Name, size).values()].reduce((sum, bytes) => sum + bytes)
    if (size > archiveLimits.one || total > archiveLimits.all) {
      const [what, limit] =
        size > archiveLimits.one ? ['is', archiveLimits.one] : ['and the other files are', archiveLimits.all]
      const reason = `${what} larger than ${limit / 1000} kB after compression`
      unshipped.push({ ...bind, reason, remedy: intoImage })
      continue
    }
    sizes.set(archive.Name, size)
    const isMissing = bind.content.kind === 'missing'
    const text = isMissing
      ? 'does not exist, so the service gets an empty directory'
      : 'is shipped with the stack; later changes need a deployment'
    shipped.push({ bind, archive, text, isWarning: isMissing })
  }
  return { shipped, unshipped }
}

const onManager = 'run skep deploy on a manager that has it'
const intoImage = `Copy it into the image, or ${onManager}`
const absolutePath = `Write the absolute path that it has on a node, or ${onManager}`

/**
 * Says why a copy of a mount's files could differ from what the user means, if it could.
 * @param foreign data in these files that a service outside the Compose file has written.
 */
function findShippingObstacle(
  bind: ProjectBind,
  all: readonly ProjectBind[],
  foreign: WrittenPath | undefined,
): Obstacle | undefined {
  if (bind.isOutside)
    return {
      reason: 'lies outside the project',
      remedy: `${absolutePath}. Skep ships only read-only files inside the project`,
    }
  if (isWritable(bind)) {
    const remedy = `If the container only reads it, add :ro, as in ${bind.name}:${bind.target}:ro. Otherwise use a named volume, or ${onManager}`
    return { reason: 'is writable', remedy }
  }
  if (bind.written['x-ship'] === false) return { reason: 'has x-ship: false', remedy: absolutePath }
  const writer = all.find((other) => isWritable(other) && overlap(bind.source, other.source))
  if (writer !== undefined) {
    const reason = `shares files with ${writer.name}, which ${writer.service.Name} can write to`
    return { reason, remedy: `Add :ro there too, use a named volume, or ${onManager}` }
  }
  if (foreign !== undefined)
    return { reason: `holds data of ${foreign.writer.spec.Name}`, remedy: absolutePath }
  return bind.content.kind === 'unshippable' ? { reason: bind.content.reason, remedy: intoImage } : undefined
}

function applied(service: ServiceSpec, decisions: readonly BindDecision[]): ServiceSpec {
  if (decisions.length === 0) return service
  const { TaskTemplate: task = {} } = service
  const { Labels, Secrets = [], ...container } = task.ContainerSpec ?? {}
  const Mounts = getMounts(service).flatMap((mount) => {
    const decision = decisions.find(({ bind }) => bind.mount === mount)
    return decision === undefined ? mount : (decision.mount ?? [])
  })
  const archives = decisions.flatMap(({ bind, archive }) =>
    archive
      ? { SecretName: archive.Name ?? '', File: { Name: bind.target, UID: '0', GID: '0', Mode: 0o444 } }
      : [],
  )
  const paths = decisions.flatMap(({ bind: { name, written }, mount }) =>
    mount?.Source === undefined || written['x-origin'] === undefined ? [] : [[name, mount.Source] as const],
  )
  const targets = archives.map(({ File }) => File.Name).sort()
  return {
    ...service,
    Labels: { ...service.Labels, ...projectPathsLabels(paths) },
    TaskTemplate: {
      ...task,
      ContainerSpec: {
        ...container,
        Labels: { ...Labels, ...(targets.length > 0 && { [shippedFilesLabel]: JSON.stringify(targets) }) },
        Mounts,
        Secrets: [...Secrets, ...archives],
      },
    },
  }
}

/**
 * Declares read-only mounts as data if the service must run where their files are, and excludes the nodes that lack a
 * path.
 */
function tied(service: ServiceSpec, decisions: readonly BindDecision[]): ServiceSpec {
  const read = decisions.flatMap(({ bind, follows }) => (follows ? getMountTarget(bind.mount) : []))
  const avoided = decisions.flatMap(({ lacking = [] }) => lacking).map((nodeId) => `node.id!=${nodeId}`)
  return withPin(withDeclared(service, 'data', read), 'missing-path', avoided.sort())
}

function asScratch(bind: ProjectBind): BindDecision {
  const isWarning = !isBlank(bind.content)
  const files = isWarning
    ? ': the files on this machine are not shipped. If the container only reads them, add :ro'
    : ''
  return { bind, isWarning, text: `is scratch, so each node has its own${files}` }
}
