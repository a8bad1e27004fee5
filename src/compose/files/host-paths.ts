// Handles bind mounts of absolute paths, such as `/srv/media:/media`. Such a path may exist on only some nodes, so it
// limits where the service can run. A "writer" is a mount that holds application data, and any other is a "reader".
import { groupBy } from '../../env/group-by.js'
import { isDockerSocket } from '../../model/services/docker-socket.js'
import { listSpecMounts, isWithin } from '../../model/volumes/local-volumes.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import type { NodeRef } from '../../model/objects.js'
import { listDeployedDataMounts } from '../stack/local-data.js'
import {
  createsSource,
  getConstraints,
  isConstrainedToNode,
  isScratchBind,
  isWritable,
  mountsSource,
  buildNodeMount,
  overlap,
  runsOnManyNodes,
  type Bind,
  type BindDecision,
} from './binds.js'
import type { BindFacts, NodePaths } from './facts.js'
import { findObstacleOnNode, listDataNodes, findDataAtPath, type WrittenPath } from './on-node.js'

/**
 * Decides where services with absolute bind mounts run. Only the nodes' files count, never those of this machine. The
 * managers already place a service that writes to an existing path, so this handles new paths and read-only mounts.
 * @param projectDirectory the project's path on the machine that runs `skep deploy`.
 * @throws {ComposeError} if no node has a path that a service only reads, or that it may not create.
 */
export async function placeHostPaths(
  binds: readonly Bind[],
  facts: BindFacts,
  projectDirectory: string,
): Promise<readonly BindDecision[]> {
  // Skip paths with a template, which the nodes cannot look up, and the Docker socket, which every node has.
  const plainBinds = binds.filter(({ source }) => !isDockerSocket(source) && !source.includes('{{'))
  const writers = plainBinds.filter(keepsData)
  const readers = plainBinds.filter((bind) => !keepsData(bind))
  const required = writers.filter((bind) => mustExist(bind, writers, facts))

  let nodes: readonly NodePaths[] = []
  if (readers.length > 0 || required.length > 0) {
    const paths = new Set(plainBinds.map(({ source }) => source))
    nodes = await facts.findPaths([...paths])
  }
  for (const { source, refusal } of required) {
    const isMissingEverywhere = nodes.length > 0 && nodes.every((node) => lacksPath(node, source))
    if (isMissingEverywhere)
      throw refusal(`no node has ${source}: create it on a node, or set bind.create_host_path`)
  }

  const decisions = new Map(binds.map((bind) => [bind, decideByDefault(bind, facts)]))
  const amend = (bind: Bind, changes: Partial<BindDecision>) => {
    decisions.set(bind, { bind, text: '', ...decisions.get(bind), ...changes })
  }

  for (const [path, pathWriters] of groupBy(writers, ({ source }) => source)) {
    const manager = await chooseManagerForNewPath(path, pathWriters, facts, projectDirectory)
    if (manager === undefined) continue
    const text = `is on ${manager.hostname}, so the service runs there`
    for (const writer of pathWriters) amend(writer, { nodeId: manager.nodeId, text })
  }

  for (const reader of readers) {
    const pathWriters =
      reader.source === '/' ? [] : writers.filter(({ source }) => overlap(reader.source, source))
    const hasWriter = pathWriters.length > 0
    // The reader may start before the writer, so it must be able to create the directory too.
    amend(reader, { mount: buildNodeMount(reader, reader.source, hasWriter, facts.deployed) })

    const dataNode = await findDataNode(reader, pathWriters, nodes, facts)
    if (dataNode !== undefined) {
      const { nodeId, hostname } = dataNode
      amend(reader, { nodeId, follows: true, text: `is written on ${hostname}, so the service runs there` })
      for (const writer of pathWriters) amend(writer, { nodeId })
    } else if (!hasWriter) {
      amend(reader, avoidNodesWithoutPath(reader, nodes, facts))
    }
  }
  return [...decisions.values()]
}

/** Mounts the path on whichever node runs the task. */
function decideByDefault(bind: Bind, { deployed }: BindFacts): BindDecision {
  const mount = buildNodeMount(bind, bind.source, keepsData(bind), deployed)
  let text = 'is a path of the node that runs the task'
  if (mount.BindOptions?.CreateMountpoint === true) text += ', and is created if it is missing'
  return { bind, mount, text }
}

/** Whether a node has responded that it does not have a path. */
function lacksPath({ paths }: NodePaths, path: string): boolean {
  return paths !== undefined && !paths.includes(path)
}

/**
 * Chooses the manager as the node for a path that no service uses yet, if `skep deploy` runs on the manager and no
 * other node has that path. Returns undefined to leave the choice to the scheduler.
 */
async function chooseManagerForNewPath(
  path: string,
  writers: readonly Bind[],
  facts: BindFacts,
  projectDirectory: string,
): Promise<NodeRef | undefined> {
  if (writers.some((bind) => isScratchBind(bind) || runsOnManyNodes(bind.service))) return undefined
  const isMounted = facts.deployed.some(({ spec }) => mountsSource(spec, path))
  if (isMounted || findDataAtPath(path, [...facts.deployed, ...facts.others]).length > 0) return undefined

  const manager = await facts.compare(projectDirectory)
  if (!manager.same) return undefined
  for (const { nodeId, paths, shared } of await facts.findPaths([path])) {
    // A node that does not respond may have it.
    const mayHavePath = paths?.includes(path) ?? true
    if (shared?.includes(path) || (mayHavePath && nodeId !== manager.nodeId)) return undefined
  }
  return (await findObstacleOnNode(writers, manager, facts)) === undefined ? manager : undefined
}

/** Whether a writable mount needs an existing path, because it is new and none of `writers` creates that path. */
function mustExist({ service, source }: Bind, writers: readonly Bind[], { deployed }: BindFacts): boolean {
  const isCreated = writers.some((writer) => createsSource(writer.written) && overlap(source, writer.source))
  const isDeployed = deployed.some(({ spec }) => spec.Name === service.Name && mountsSource(spec, source))
  return !isCreated && !isDeployed
}

/**
 * Returns the single node on which other services write, or will write, the files that `reader` reads.
 * @param writers the stack's writable mounts of those files.
 */
async function findDataNode(
  reader: Bind,
  writers: readonly Bind[],
  nodes: readonly NodePaths[],
  facts: BindFacts,
): Promise<NodeRef | undefined> {
  const { service, source } = reader
  const services = [service, ...writers.map((writer) => writer.service)]
  if (source === '/' || isWritable(reader) || isConstrainedToNode(service)) return undefined
  // With scratch mounts and services that run on many nodes, each node has its own files, so there is no single node.
  if ([reader, ...writers].some(isScratchBind) || services.some(runsOnManyNodes)) return undefined
  const isOwnWriter = writers.length > 0 && writers.every((writer) => writer.service === service)
  if (isOwnWriter) return undefined

  const [dataNode, ...otherDataNodes] = listDataNodes(findDataToRead(reader, services, facts))
  if (otherDataNodes.length > 0) return undefined
  if (dataNode !== undefined) {
    const isMissing = nodes.some((node) => node.nodeId === dataNode.nodeId && lacksPath(node, source))
    return isMissing && writers.length === 0 ? undefined : dataNode
  }

  // No task has written there yet. Choose the node now, because the scheduler would separate reader and writer.
  const hasConstraints = services.some((spec) => getConstraints(spec).length > 0)
  if (writers.length === 0 || hasConstraints) return undefined
  const [candidate, ...otherCandidates] = nodes.filter((node) =>
    writers.some((writer) => !lacksPath(node, writer.source)),
  )
  // If no node has the path, choose the manager. `compare` is called only because its result names the manager.
  if (candidate === undefined) return facts.compare('/')
  const hasResponded = candidate.paths !== undefined
  return hasResponded && otherCandidates.length === 0 ? candidate : undefined
}

/**
 * Returns the data of other services that a read-only mount is probably meant to read.
 * @param services the reader's service, and those of the stack that write to its files.
 */
function findDataToRead(
  { service, source }: Bind,
  services: readonly ServiceSpec[],
  { deployed, others }: BindFacts,
): readonly WrittenPath[] {
  const overlapping = findDataAtPath(source, [...deployed, ...others]).filter(
    ({ writer }) => writer.spec.Name !== service.Name,
  )
  const related = overlapping.filter(
    (data) => isWithin(source, data.source) || services.some(({ Name }) => Name === data.writer.spec.Name),
  )
  if (related.length > 0) return related
  // A directory such as `/var/log` may contain the data of any service. Follow such unrelated data only if the reader
  // has neither constraints nor data of its own.
  const canRunAnywhere = getConstraints(service).length === 0 && listDeployedDataMounts(service).length === 0
  return canRunAnywhere ? overlapping : []
}

/** Keeps a service away from the nodes that lack a path, because they would reject its tasks again and again. */
function avoidNodesWithoutPath(
  { service, source, refusal }: Bind,
  nodes: readonly NodePaths[],
  { deployed }: BindFacts,
): Partial<BindDecision> {
  const before = deployed.find(({ spec }) => spec.Name === service.Name && mountsSource(spec, source))
  // If a node does not respond, keep the last deployment's decision, so that a node's reboot changes no service.
  const wasAvoided = (nodeId: string) => getConstraints(before?.spec ?? {}).includes(`node.id!=${nodeId}`)
  const lacking = nodes.filter(({ nodeId, paths }) =>
    paths === undefined ? wasAvoided(nodeId) : !paths.includes(source),
  )
  if (lacking.length === 0) return {}
  if (lacking.length === nodes.length)
    throw refusal(`no node has ${source}: create it on a node, or remove the mount`)
  const hostnames = lacking.map(({ hostname }) => hostname).sort()
  return {
    lacking: lacking.map(({ nodeId }) => nodeId),
    text: `is missing on ${hostnames.join(', ')}, so the service does not run there`,
  }
}

/** Whether a bind mount looks like application data, as opposed to a socket, a system file or a read-only mount. */
function keepsData({ mount }: Bind): boolean {
  return listSpecMounts({ TaskTemplate: { ContainerSpec: { Mounts: [mount] } } }).length > 0
}
