import { posix } from 'node:path'
import { isWithin } from '../../../model/local-volumes.js'
import { shippedFilesLabel } from '../../../model/shipped-files.js'
import type { Mount, SecretSpec, ServiceSpec } from '../../../model/spec/index.js'
import type { Project } from '../project.js'
import { archiveLimits, toArchive } from './archives.js'
import { bindsOf, mountsOf, overlap, type Bind, type PathContent, type ProjectBind } from './binds.js'
import { locateDeviceVolumes } from './device-volumes.js'
import {
  constraintsOf,
  keepsData,
  locate,
  nodeMount,
  overlapping,
  type ComparePath,
  type DeployedService,
  type NodeBind,
} from './on-node.js'
import { isWritten } from './writes.js'

/** A Compose label. On services that mount project files from a node, Skep sets it to the project's folder there. */
export const directoryLabel = 'com.docker.compose.project.working_dir'

/** Access to the files of the machine that runs `skep deploy`, and to the state of the swarm. */
export interface BindFacts {
  readonly read: (path: string) => PathContent
  readonly exists: (path: string) => boolean
  readonly compare: ComparePath
  /**
   * The stack's currently deployed services. A service that another tool deployed is left out if it never started,
   * because its mount paths may not exist on any node.
   */
  readonly deployed: readonly DeployedService[]
}

export interface PlacedBinds {
  readonly services: readonly ServiceSpec[]
  /** The secrets that carry the project's bind-mounted files to the nodes, as archives. The services refer to them. */
  readonly secrets: readonly SecretSpec[]
  /** One sentence for each bind mount, which explains to the user how it is handled. */
  readonly notes: readonly string[]
}

/** The decision for one bind mount: ship its files as an archive, or mount a path on the node. */
interface Decision {
  readonly bind: Bind
  /** Explains the decision to the user. Messages show this text after the mount's path. */
  readonly text: string
  readonly archive?: SecretSpec
  readonly mount?: Mount
  readonly nodeId?: string | undefined
  readonly labels?: Readonly<Record<string, string>>
}

/**
 * Makes a Compose project's bind mounts work in a swarm. See "Files of the project" in DESIGN.md.
 * @throws {ComposeError} if a mount's files cannot be made available on any node.
 */
export async function placeBinds(
  project: Project,
  services: readonly ServiceSpec[],
  facts: BindFacts,
): Promise<PlacedBinds> {
  const binds = bindsOf(project, services)
  const own = binds
    .filter(({ written }) => written['x-origin'] !== undefined)
    .map((bind) => ({ ...bind, content: facts.read(bind.source) }))
  const directory = await directoryOnNode(project, facts)
  const nodePathOf = ({ source, written }: Bind) =>
    written['x-origin'] === 'project'
      ? posix.join(directory, posix.relative(project.directory, source))
      : source
  const isDeployed = (bind: Bind, counts: (mount: Mount) => boolean) =>
    facts.deployed.some(({ spec }) =>
      mountsOf(spec).some((mount) => mount.Source === nodePathOf(bind) && counts(mount)),
    )

  const missing = own.find(
    (bind) =>
      bind.content.kind === 'missing' &&
      bind.written.bind?.create_host_path !== true &&
      !isDeployed(bind, () => true),
  )
  if (missing !== undefined)
    throw missing.refusal(`cannot find ${missing.name}: create it, or set bind.create_host_path`)

  // Find the mounts that containers write to. This includes mounts that are already deployed as writable, because their
  // files may have changed on the node.
  const writers = own.filter(
    (bind) =>
      isWritten(bind) ||
      (bind.mount.ReadOnly !== true && isDeployed(bind, ({ ReadOnly }) => ReadOnly !== true)),
  )
  const { shipped, others } = ship(project.model.name, own, writers)
  const decisions = [...shipped]
  for (const group of overlapping(others.map((bind) => ({ ...bind, nodePath: nodePathOf(bind) })))) {
    const { nodeId, text } = await locate(group, facts.deployed, facts.compare)
    for (const bind of group) {
      const mount = nodeMount(bind, bind.nodePath, true, facts.deployed)
      decisions.push({ bind, text, mount, nodeId, labels: { [directoryLabel]: directory } })
    }
  }
  for (const bind of binds.filter(({ written }) => written['x-origin'] === undefined)) {
    // Let the node create a missing source path only if the path does not exist on this machine either. Otherwise it
    // could be a file, and the node would create a folder in its place.
    const mount = nodeMount(bind, bind.source, keepsData(bind) && !facts.exists(bind.source), facts.deployed)
    const created = mount.BindOptions?.CreateMountpoint === true ? ', and is created if it is missing' : ''
    decisions.push({ bind, text: `is a path of the node that runs the task${created}`, mount })
  }

  const devices = await locateDeviceVolumes(project, services, facts.compare)
  const decisionsOf = (service: ServiceSpec) => decisions.filter(({ bind }) => bind.service === service)
  return {
    services: services.map((service) =>
      constrained(applied(service, decisionsOf(service)), [
        ...decisionsOf(service),
        ...devices.filter((device) => device.service === service),
      ]),
    ),
    secrets: [
      ...new Map(shipped.flatMap(({ archive }) => (archive ? [[archive.Name, archive]] : []))).values(),
    ],
    notes: [
      ...services.flatMap(decisionsOf).map(({ bind, text }) => `${bind.service.Name}: ${bind.name} ${text}`),
      ...devices.map(({ note }) => note),
      ...temporaryFolderNotes(decisions),
    ],
  }
}

/** Folders that many systems keep in memory, or clean regularly. */
const temporaryFolders = ['/tmp', '/var/tmp', '/run', '/dev/shm']

/**
 * Warns about writable bind mounts under temporary folders such as `/tmp`, where CI systems often check out projects.
 */
function temporaryFolderNotes(decisions: readonly Decision[]): readonly string[] {
  return decisions.flatMap(({ bind, mount: { Source = '', ReadOnly } = {} }) =>
    bind.written['x-origin'] !== undefined &&
    ReadOnly !== true &&
    temporaryFolders.some((folder) => isWithin(Source, folder))
      ? `${bind.service.Name}: ${bind.name} is ${Source} on the node, so a reboot may delete its data. Use a named volume, or an absolute path that lasts`
      : [],
  )
}

/**
 * Returns the path of the Compose project's folder on the node. A redeployment keeps the previous path, so that
 * deploying from a different checkout still uses the same data, unless the manager itself has that checkout.
 */
async function directoryOnNode({ directory }: Project, { deployed, compare }: BindFacts): Promise<string> {
  const [before = directory] = deployed.flatMap(({ spec }) => spec.Labels?.[directoryLabel] ?? [])
  return before === directory || (await compare(directory)).same ? directory : before
}

/**
 * Packs the files of bind mounts into archives that are sent to the nodes. Mounts that cannot be packed are returned in
 * `others`, each with the reason.
 */
function ship(stack: string, binds: readonly ProjectBind[], writers: readonly ProjectBind[]) {
  const shipped: Decision[] = []
  const others: Omit<NodeBind, 'nodePath'>[] = []
  const sizes = new Map<string | undefined, number>()
  for (const bind of binds) {
    const reason = obstacleOf(bind, writers)
    if (reason !== undefined) {
      others.push({ ...bind, reason })
      continue
    }
    const archive = toArchive(stack, bind, binds)
    const size = Buffer.byteLength(archive.Data ?? '', 'base64')
    const total = [...new Map(sizes).set(archive.Name, size).values()].reduce((sum, one) => sum + one)
    if (size > archiveLimits.one || total > archiveLimits.all) {
      const [what, limit] =
        size > archiveLimits.one ? ['is', archiveLimits.one] : ['and the other files are', archiveLimits.all]
      others.push({ ...bind, reason: `${what} larger than ${limit / 1000} kB after compression` })
      continue
    }
    sizes.set(archive.Name, size)
    shipped.push({ bind, archive, text: shippedText(bind) })
  }
  return { shipped, others }
}

function obstacleOf(bind: ProjectBind, writers: readonly ProjectBind[]): string | undefined {
  if (bind.content.kind === 'unshippable') return bind.content.reason
  if (writers.includes(bind)) return 'is writable'
  const writer = writers.find((other) => overlap(bind, other))
  return writer && `shares files with ${writer.name}, which ${writer.service.Name} can write to`
}

function shippedText({ content, mount }: ProjectBind): string {
  if (content.kind === 'missing') return 'does not exist, so the service gets an empty folder'
  return mount.ReadOnly === true
    ? 'is shipped with the stack'
    : 'is shipped with the stack, read-only. If the container must write to it, add :rw'
}

function applied(service: ServiceSpec, decisions: readonly Decision[]): ServiceSpec {
  if (decisions.length === 0) return service
  const { TaskTemplate: task = {} } = service
  const { Labels, Secrets = [], ...container } = task.ContainerSpec ?? {}
  const Mounts = mountsOf(service).flatMap((mount) => {
    const decision = decisions.find(({ bind }) => bind.mount === mount)
    return decision === undefined ? mount : (decision.mount ?? [])
  })
  const archives = decisions.flatMap(({ bind, archive }) =>
    archive
      ? { SecretName: archive.Name ?? '', File: { Name: bind.target, UID: '0', GID: '0', Mode: 0o444 } }
      : [],
  )
  const targets = archives.map(({ File }) => File.Name).sort()
  return {
    ...service,
    Labels: decisions.reduce((all, { labels }) => ({ ...all, ...labels }), service.Labels ?? {}),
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

function constrained(service: ServiceSpec, needs: readonly Pick<Decision, 'nodeId'>[]): ServiceSpec {
  const nodes = needs.flatMap(({ nodeId }) => (nodeId === undefined ? [] : `node.id==${nodeId}`))
  if (nodes.length === 0) return service
  const { TaskTemplate: task } = service
  const Constraints = [...new Set([...constraintsOf(service), ...nodes])]
  return { ...service, TaskTemplate: { ...task, Placement: { ...task?.Placement, Constraints } } }
}
