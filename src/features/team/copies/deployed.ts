// Makes a stack copy from the original's deployed specs, for a drill. No user can correct these specs, so everything
// that a copy may not have is replaced or left out.
import type { StackSpec, WriteArgs } from '../../../manager/control/interface.js'
import type { ManagerContext } from '../../../manager/part.js'
import { listDeployments, normalizeSpec } from '../../../manager/policy/deployments.js'
import { isNamedAfter } from '../../../model/access/access.js'
import { parseImageReference } from '../../../model/images/image-reference.js'
import { isOneOff } from '../../../model/services/one-off.js'
import type { Mount, ServiceSpec } from '../../../model/spec/index.js'
import { toCopyName } from '../../../model/stacks/stack-copies.js'
import { stackLabel } from '../../../model/stacks/stack.js'
import type { View } from '../../../store/store.js'
import { findBackupTime } from './figures.js'
import { planStackCopy, type PlanContext } from './plan.js'
import { judgeMount, type NamedTerms } from './rules.js'
import { adaptToStackCopy, isTimeZoneFile } from './seal.js'
import { createStackCopy } from './writes.js'

export type CopyContext = PlanContext & Pick<ManagerContext, 'store'>

/** Starts a sealed copy from the newest backups. The leader restores and deploys it: see `readCopyProgress`. */
export async function copyDeployedStack(
  manager: CopyContext,
  {
    name,
    original,
    lifetimeMs,
  }: { readonly name: string; readonly original: string; readonly lifetimeMs: number },
): Promise<{ readonly warnings: readonly string[] }> {
  const { services } = renameDeployedStack(manager.view, { id: name, original, isSealed: true })
  const request = {
    name,
    original,
    lifetimeMs,
    services,
    isSealed: true,
    isDrill: true,
    replace: true,
    untilMs: Infinity,
  } as const
  const { args, warnings } = await planStackCopy(manager, request)
  await manager.store.update((tx) => createStackCopy(manager.env, tx, args))
  return { warnings }
}

export interface CopyProgress {
  readonly state: 'restoring' | 'deploying' | 'ready' | 'failed' | 'removing'
  readonly error?: string
  /** The end of the log of the task that has failed. */
  readonly lastLines?: readonly string[]
  readonly backupAtMs?: number
}

/** Returns how far a copy and its last deployment have come. */
export function readCopyProgress(view: View, name: string): CopyProgress | undefined {
  const copy = view.stackCopies.get(name)
  if (copy === undefined || copy.state === 'removed') return undefined
  const { state, error } = copy
  const backupAtMs = findBackupTime(copy.restores)
  const times = backupAtMs === undefined ? {} : { backupAtMs }
  if (state !== 'ready')
    return {
      ...times,
      state: state === 'clearing' ? 'restoring' : state,
      ...(error !== undefined && { error }),
    }
  const attempt = listDeployments(view, name).findLast(({ attempt }) => attempt)?.attempt
  if (attempt === undefined || attempt.state === 'running') return { ...times, state: 'deploying' }
  if (attempt.state === 'done') return { ...times, state: 'ready' }
  const { cause } = attempt
  return {
    ...times,
    state: 'failed',
    error: cause ? `${cause.serviceName}: ${cause.text}` : 'its deployment was interrupted',
    lastLines: cause?.lastLines ?? [],
  }
}

/** Returns the deployment that runs the original's specs in a copy. */
export function buildDeployment(view: View, copy: NamedTerms): WriteArgs<'deployStack'> {
  const renamed = renameDeployedStack(view, copy)
  const logins = view.services.by('stack', copy.original).flatMap(({ spec, registryAuth }) => {
    const registry = parseImageReference(spec.TaskTemplate?.ContainerSpec?.Image ?? '')?.domain
    return registry === undefined || registryAuth === undefined ? [] : [[registry, registryAuth] as const]
  })
  const stack = adaptToStackCopy(view, copy.id, renamed)?.stack ?? renamed
  return { name: copy.id, stack, prune: true, dryRun: false, registryAuths: Object.fromEntries(logins) }
}

/** Gives the original's services and networks the copy's names. They keep using the original's secrets and configs. */
export function renameDeployedStack(view: View, copy: NamedTerms): StackSpec {
  const deployed = view.services.by('stack', copy.original).filter(({ spec }) => !isOneOff(spec))
  const services = deployed.map(({ spec }) => renameService(view, copy, normalizeSpec(view, spec)))
  const networkNames = services
    .flatMap(({ TaskTemplate }) => TaskTemplate?.Networks ?? [])
    .map(({ Target = '' }) => Target)
  const names = new Set(deployed.map(({ spec }) => spec.Name))
  return {
    services,
    networks: Array.from(new Set(networkNames), (Name) => ({
      Name,
      Driver: 'overlay',
      Labels: { [stackLabel]: copy.id },
    })),
    configs: [],
    secrets: [],
    dependencies: deployed
      .flatMap(({ dependsOn = [] }) => dependsOn.filter((dependency) => names.has(dependency.dependsOn)))
      .map((dependency) => ({
        ...dependency,
        serviceName: rename(copy, dependency.serviceName),
        dependsOn: rename(copy, dependency.dependsOn),
      })),
    composeServices: deployed.flatMap(({ compose }) =>
      compose ? { ...compose, serviceName: rename(copy, compose.serviceName) } : [],
    ),
  }
}

/** Renames any object or host path. A placeholder stays as it is. */
function rename({ id, original }: NamedTerms, name: string): string {
  if (isNamedAfter(original, name)) return toCopyName(id, original, name)
  return `${id}_${name.replaceAll(/(\{\{.*?\}\})|[^\w.-]/g, (_, placeholder?: string) => placeholder ?? '-')}`
}

function renameService(view: View, copy: NamedTerms, spec: ServiceSpec): ServiceSpec {
  const { Name = '', TaskTemplate: task = {} } = spec
  const { ContainerSpec: container = {} } = task
  const labels = Object.entries(spec.Labels ?? {}).flatMap(([name, value]) => {
    if (/^skep\.(http|api$|mac$|project-paths$|update\.errors$)/.test(name)) return []
    if (name === 'skep.pre-start') return [[name, rename(copy, value)] as const]
    const [, owner] = (/^skep\.(network-mode|pid|ipc)$/.test(name) && /^service:(.*)/.exec(value)) || []
    return [[name, owner === undefined ? value : `service:${rename(copy, owner)}`] as const]
  })
  const Mounts = (container.Mounts ?? []).map((mount) => renameMount(view, copy, mount))
  // The application's settings may have a service's full name.
  const Networks = (task.Networks ?? []).map(({ Target = '', Aliases = [] }) => ({
    Target: rename(copy, Target),
    Aliases: [...Aliases, Name],
  }))
  return {
    ...spec,
    Name: rename(copy, Name),
    Labels: { ...Object.fromEntries(labels), [stackLabel]: copy.id },
    TaskTemplate: {
      ...task,
      Networks,
      ContainerSpec: { ...container, Mounts, Labels: { ...container.Labels, [stackLabel]: copy.id } },
    },
  }
}

/** Replaces a mount that could reach the original with a volume of the copy. */
function renameMount(view: View, copy: NamedTerms, mount: Mount): Mount {
  const {
    Source = '',
    Target = '',
    ReadOnly = false,
    VolumeOptions: { DriverConfig: _driver, ...options } = {},
  } = mount
  if (isTimeZoneFile(Source) || judgeMount(view, copy, mount) === undefined) return mount
  const VolumeOptions = { ...options, Labels: { ...options.Labels, [stackLabel]: copy.id } }
  return { Type: 'volume', Source: rename(copy, Source), Target, ReadOnly, VolumeOptions }
}
