import { declaredDataMounts, isWithin } from '../../../model/local-volumes.js'
import type { Mount, ServiceSpec } from '../../../model/spec/index.js'
import { isBlank, mountsOf, overlap, type Bind, type ProjectBind } from './binds.js'

/** A service of the stack, as currently deployed. */
export interface DeployedService {
  readonly spec: ServiceSpec
  /** The node of the service's most recent task that has started. */
  readonly nodeId: string | undefined
}

/** Asks the manager being deployed to whether `path` is the same file on its host as on this machine. */
export type ComparePath = (
  path: string,
) => Promise<{ readonly nodeId: string; readonly hostname: string; readonly same: boolean }>

/**
 * A bind mount of project files that must exist on the node itself. Skep normally sends such files to the nodes inside
 * a secret, but cannot here, for example because they are writable or too large.
 */
export interface NodeBind extends ProjectBind {
  /** Why the files cannot be packed into a secret and sent to the nodes. Messages print it right after the path. */
  readonly reason: string
  /** The mount's source path on the node. */
  readonly nodePath: string
}

/** Which node holds the files that a group of bind mounts share. */
export interface BindLocation {
  /**
   * The node to pin the services to. Undefined if no constraint is needed, because the scheduler will keep their tasks
   * on the node that has the files anyway.
   */
  readonly nodeId: string | undefined
  /** Tells the user where the files are. It is printed after the path, as in "./data stays on the node …". */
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
 * Decides which node holds, or will hold, the files that a group of bind mounts share.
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
    // Keep an existing `node.id` constraint only if every deployed service that mounts these files has it. If only some
    // have it, it may have nothing to do with where the files are.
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
 * Whether services that share files need a placement constraint to keep them on the same node. They do not if each is
 * already pinned to a node, or if they all mount the same path read-write, which the scheduler handles by itself.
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

/** Whether a bind mount looks like application data, as opposed to a socket, a system file or a read-only mount. */
export function keepsData({ mount }: Bind): boolean {
  return declaredDataMounts({ ContainerSpec: { Mounts: [mount] } }).length > 0
}

/**
 * Builds a bind mount of `source`, a path on the node.
 * @param mayCreate whether the node may create a missing source path, if Compose's `create_host_path` asks for that.
 * Ignored if the mount is already deployed, because changing the option would restart the tasks.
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
