import { declaredDataMounts, isWithin } from '../../../model/local-volumes.js'
import type { Mount, ServiceSpec } from '../../../model/spec/index.js'
import { isBlank, mountsOf, overlap, type Bind, type ProjectBind } from './binds.js'

/** A service of the stack, as currently deployed. */
export interface DeployedService {
  readonly spec: ServiceSpec
  /** The node of the service's most recent task that has started. */
  readonly nodeId: string | undefined
}

/** Asks the target manager whether `path` refers to the same file on its host as on this machine. */
export type ComparePath = (
  path: string,
) => Promise<{ readonly nodeId: string; readonly hostname: string; readonly same: boolean }>

/** A project bind mount whose files cannot be shipped in a secret, and so must exist on a node. */
export interface NodeBind extends ProjectBind {
  /** Why the files cannot be shipped in a secret. Messages show this text after the path. */
  readonly reason: string
  /** The mount's source path on the node. */
  readonly nodePath: string
}

/** The location of the files of a group of bind mounts. */
export interface BindLocation {
  /**
   * The node to pin the services to. Undefined if the scheduler already keeps their tasks on the node with the files.
   */
  readonly nodeId: string | undefined
  /** Describes the location to the user. Messages show this text after the path: "./data stays on the node …". */
  readonly text: string
}

/** Splits mounts into groups that share no files with each other. */
export function overlapping(binds: readonly NodeBind[]): readonly (readonly NodeBind[])[] {
  return binds.reduce<readonly (readonly NodeBind[])[]>((groups, bind) => {
    const joined = groups.filter((group) => group.some((other) => overlap(bind, other)))
    return [...groups.filter((group) => !joined.includes(group)), [...joined.flat(), bind]]
  }, [])
}

/**
 * Finds the node for a group of mounts that share files.
 * @throws {ComposeError} if the files exist only on the machine that runs `skep deploy`.
 */
export async function locate(
  group: readonly NodeBind[],
  deployed: readonly DeployedService[],
  compare: ComparePath,
): Promise<BindLocation> {
  const uses = ({ spec }: DeployedService, { nodePath }: NodeBind) =>
    mountsOf(spec).some(({ Source }) => Source === nodePath)
  const users = deployed.filter((service) => group.some((bind) => uses(service, bind)))
  const known = group.filter((bind) => users.some((service) => uses(service, bind)))
  const fresh = group.filter((bind) => !known.some(({ nodePath }) => isWithin(bind.nodePath, nodePath)))

  let manager: Awaited<ReturnType<ComparePath>> | undefined
  for (const { source, name, content, reason, refusal } of fresh) {
    if (content.kind === 'missing') continue
    const result = await compare(source)
    if (result.same) manager = result
    else if (!isBlank(content)) {
      throw refusal(
        `${name} ${reason}, so Skep cannot ship it, and ${result.hostname} does not have it. Add :ro if the container only reads it, use a named volume for data, copy large files into the image, or run skep deploy on a manager that has the project`,
      )
    }
  }
  if (manager !== undefined)
    return { nodeId: manager.nodeId, text: `is on ${manager.hostname}, so the service runs there` }

  const [user] = users
  if (user !== undefined) {
    // Reuses a deployed node constraint only if all services that mount these files have the same one. A single service
    // may be constrained for an unrelated reason.
    const [common, ...different] = new Set(users.map(({ spec }) => constrainedNode(spec)))
    const nodeId =
      (different.length === 0 ? common : undefined) ?? (needsConstraint(group) ? user.nodeId : undefined)
    const local = await Promise.all(
      known.filter(({ content }) => !isBlank(content)).map(({ source }) => compare(source)),
    )
    const isElsewhere = local.some((here) => !here.same || here.nodeId !== (nodeId ?? user.nodeId))
    return {
      nodeId,
      text: `stays on the node that has it${isElsewhere ? ': the files on this machine are not used' : ''}`,
    }
  }
  if (!needsConstraint(group)) return { nodeId: undefined, text: 'is created on the node of the first task' }
  const { nodeId, hostname } = await compare('/')
  return { nodeId, text: `is created on ${hostname}, where all services that share it run` }
}

/**
 * Whether services that share files must be constrained to one node. That is unnecessary if they all mount the same
 * path writable, or if each is already pinned to a node.
 */
function needsConstraint(group: readonly NodeBind[]): boolean {
  const services = [...new Set(group.map(({ service }) => service))]
  const hasOnePath = group.every(
    ({ source, mount }) => mount.ReadOnly !== true && source === group[0]?.source,
  )
  const isPlaced = (spec: ServiceSpec) =>
    constraintsOf(spec).some((text) => /^node\.(id|hostname)\s*==/.test(text))
  return services.length > 1 && !hasOnePath && !services.every(isPlaced)
}

export function constraintsOf({ TaskTemplate: task }: ServiceSpec): readonly string[] {
  return task?.Placement?.Constraints ?? []
}

function constrainedNode(spec: ServiceSpec): string | undefined {
  return constraintsOf(spec).flatMap((text) => /^node\.id==(\w+)$/.exec(text)?.[1] ?? [])[0]
}

/** Whether a mount of an absolute path holds data, as opposed to a socket or a system file. */
export function keepsData({ mount }: Bind): boolean {
  return declaredDataMounts({ ContainerSpec: { Mounts: [mount] } }).length > 0
}

/**
 * Builds a bind mount of `source`, a path on the node.
 * @param mayCreate whether to honour Compose's `create_host_path`. Ignored for a mount that is already deployed,
 * because changing its setting would restart the tasks.
 */
export function nodeMount(
  { service, mount, written }: Bind,
  source: string,
  mayCreate: boolean,
  deployed: readonly DeployedService[],
): Mount {
  const before = deployed
    .flatMap(({ spec }) => (spec.Name === service.Name ? mountsOf(spec) : []))
    .find(({ Source }) => Source === source)
  const creates =
    written.bind?.create_host_path === true &&
    (before === undefined ? mayCreate : before.BindOptions?.CreateMountpoint === true)
  return {
    ...mount,
    Source: source,
    ...(creates && { BindOptions: { ...mount.BindOptions, CreateMountpoint: true } }),
  }
}
