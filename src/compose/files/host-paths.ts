import { groupBy } from '../../env/group-by.js'
import { isDockerSocket } from '../../model/services/docker-socket.js'
import { listSpecMounts, isWithin } from '../../model/volumes/local-volumes.js'
import type { NodeRef } from '../../model/objects.js'
import { deployedDataMounts } from '../stack/local-data.js'
import {
  createsSource,
  getConstraints,
  isPlaced,
  isScratchBind,
  isWritable,
  getMounts,
  nodeMount,
  overlap,
  spreads,
  type Bind,
  type BindDecision,
} from './binds.js'
import type { BindFacts, NodePaths } from './facts.js'
import { findObstacleOnNode, listDataNodes, writtenAt } from './on-node.js'

/**
 * Decides where services with absolute paths run. Only the nodes' files count, never those of this machine. The
 * managers place a service that writes to a path that a node has, so this is about the other mounts.
 * @param projectDirectory its path on the machine that runs `skep deploy`.
 * @throws {ComposeError} if no node has a path that a service only reads, or that it may not create.
 */
export async function placeHostPaths(
  binds: readonly Bind[],
  facts: BindFacts,
  projectDirectory: string,
): Promise<readonly BindDecision[]> {
  const asked = binds.filter(({ source }) => !isDockerSocket(source) && !source.includes('{{'))
  const readers = asked.filter((bind) => !keepsData(bind))
  const required = asked.filter((bind) => keepsData(bind) && mustExist(bind, asked, facts))
  const paths = [...new Set(asked.map(({ source }) => source))]
  const nodes = readers.length + required.length === 0 ? [] : await facts.findPaths(paths)
  for (const { source, refusal } of required) {
    if (nodes.length > 0 && nodes.every((node) => node.paths?.includes(source) === false))
      throw refusal(`no node has ${source}: create it on a node, or set bind.create_host_path`)
  }
  const decisions = new Map<Bind, BindDecision>()
  for (const bind of binds) {
    const mount = nodeMount(bind, bind.source, keepsData(bind), facts.deployed)
    const created = mount.BindOptions?.CreateMountpoint === true ? ', and is created if it is missing' : ''
    decisions.set(bind, { bind, mount, text: `is a path of the node that runs the task${created}` })
  }
  const change = (bind: Bind, more: Partial<BindDecision>) =>
    decisions.set(bind, { bind, text: '', ...decisions.get(bind), ...more })

  const writersByPath = groupBy(asked.filter(keepsData), ({ source }) => source)
  for (const [path, writers] of writersByPath) {
    const manager = await chooseManagerForNewPath(path, writers, facts, projectDirectory)
    if (manager === undefined) continue
    const text = `is on ${manager.hostname}, so the service runs there`
    for (const writer of writers) change(writer, { nodeId: manager.nodeId, text })
  }
  for (const reader of readers) {
    const writers = asked.filter(
      (bind) => keepsData(bind) && reader.source !== '/' && overlap(reader.source, bind.source),
    )
    const dataNode = await findDataNode(reader, writers, nodes, facts)
    // A writer creates its directory, but a reader may start first.
    change(reader, { mount: nodeMount(reader, reader.source, writers.length > 0, facts.deployed) })
    if (dataNode !== undefined) {
      const { nodeId, hostname } = dataNode
      change(reader, { nodeId, follows: true, text: `is written on ${hostname}, so the service runs there` })
      for (const writer of writers) change(writer, { nodeId })
    } else if (writers.length === 0) change(reader, avoidingNodesWithout(reader, nodes, facts))
  }
  return [...decisions.values()]
}

/** Returns the manager if the user deploys on it, and no other node has the path that these mounts will write to. */
async function chooseManagerForNewPath(
  path: string,
  writers: readonly Bind[],
  facts: BindFacts,
  projectDirectory: string,
): Promise<NodeRef | undefined> {
  if (writers.some((bind) => isScratchBind(bind) || spreads(bind.service))) return undefined
  const isMounted = facts.deployed.some(({ spec }) => getMounts(spec).some(({ Source }) => Source === path))
  if (isMounted || writtenAt(path, [...facts.deployed, ...facts.others]).length > 0) return undefined
  const manager = await facts.compare(projectDirectory)
  if (!manager.same) return undefined
  for (const { nodeId, paths, shared } of await facts.findPaths([path])) {
    // A node that does not answer may have it.
    const mayHavePath = paths?.includes(path) ?? true
    if (shared?.includes(path) || (mayHavePath && nodeId !== manager.nodeId)) return undefined
  }
  return (await findObstacleOnNode(writers, manager, facts)) === undefined ? manager : undefined
}

/** Whether a mount is new, and no mount of the stack creates its path. */
function mustExist({ service, source }: Bind, binds: readonly Bind[], { deployed }: BindFacts): boolean {
  const creates = (other: Bind) =>
    keepsData(other) && createsSource(other.written) && overlap(source, other.source)
  const hasMount = ({ spec }: BindFacts['deployed'][number]) =>
    spec.Name === service.Name && getMounts(spec).some(({ Source }) => Source === source)
  return !binds.some(creates) && !deployed.some(hasMount)
}

/** Returns the one node on which a service writes the files that `reader` reads, if there is such a node. */
async function findDataNode(
  reader: Bind,
  writers: readonly Bind[],
  nodes: readonly NodePaths[],
  { deployed, others, compare }: BindFacts,
): Promise<NodeRef | undefined> {
  const { service, source } = reader
  if ([reader, ...writers].some(isScratchBind) || isWritable(reader)) return undefined
  const services = [service, ...writers.map((writer) => writer.service)]
  if (source === '/' || isPlaced(service) || services.some(spreads)) return undefined
  if (writers.length > 0 && new Set(services).size === 1) return undefined
  const all = writtenAt(source, [...deployed, ...others]).filter(
    ({ writer }) => writer.spec.Name !== service.Name,
  )
  const inside = all.filter(
    (data) => isWithin(source, data.source) || services.some(({ Name }) => Name === data.writer.spec.Name),
  )
  // A directory such as `/var/log` may contain the data of any service. So it decides only if nothing else does.
  const isFree = getConstraints(service).length === 0 && deployedDataMounts(service).length === 0
  const [dataNode, ...otherDataNodes] = listDataNodes(inside.length === 0 && isFree ? all : inside)
  if (dataNode !== undefined) {
    const isMissing = nodes.some(
      ({ nodeId, paths }) => nodeId === dataNode.nodeId && paths?.includes(source) === false,
    )
    return otherDataNodes.length > 0 || (isMissing && writers.length === 0) ? undefined : dataNode
  }
  // No task has written there yet. Choose the node now, because the scheduler would separate reader and writer.
  if (writers.length === 0 || services.some((spec) => getConstraints(spec).length > 0)) return undefined
  const sources = writers.map((writer) => writer.source)
  const nodesWithData = nodes.filter(({ paths }) => paths?.some((path) => sources.includes(path)) ?? true)
  if (nodesWithData.length === 0) return compare('/')
  return nodesWithData.length === 1 && nodesWithData[0]?.paths !== undefined ? nodesWithData[0] : undefined
}

/** Keeps a service away from the nodes that lack a path, because they would reject its tasks again and again. */
function avoidingNodesWithout(
  { service, source, refusal }: Bind,
  nodes: readonly NodePaths[],
  { deployed }: BindFacts,
): Partial<BindDecision> {
  const before = deployed.find(
    ({ spec }) => spec.Name === service.Name && getMounts(spec).some(({ Source }) => Source === source),
  )
  // A node that does not answer keeps its verdict, so that a reboot changes no service.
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
