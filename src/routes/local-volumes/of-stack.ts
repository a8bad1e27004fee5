// Decides which volumes a stack's removal may delete. Pure.
import { isNamedAfter } from '../../model/access/access.js'
import { parseServiceName } from '../../model/volumes/local-volumes.js'
import { liveReleases } from '../../model/services/releases.js'
import type { Mount, ServiceSpec, WithName } from '../../model/spec/index.js'
import { stackLabel, getStackName } from '../../model/stacks/stack.js'
import type { View } from '../../store/schema.js'
import type { StackVolume } from '../schema/lifecycle.js'
import type { NodeVolumeList } from '../schema/local-volumes.js'

export type ListedVolume = NodeVolumeList['volumes'][number]

/** Returns the specs that show which volumes a stack declares: those of its services, and of its removed ones. */
export function specsOfStack(view: View, stack: string): readonly WithName<ServiceSpec>[] {
  const removed = view.removedServices.unsorted().filter(({ id }) => view.services.countBy('name', id) === 0)
  return [
    ...view.services.by('stack', stack).flatMap(liveReleases),
    ...removed.filter((service) => getStackName(service) === stack),
  ].map(({ spec }) => spec)
}

export interface VolumeOwner {
  readonly stack: string
  readonly specs: readonly WithName<ServiceSpec>[]
  /** True for a deployer, who may delete only the volumes that are named after its stack. */
  readonly isConfined: boolean
}

/**
 * A volume belongs to a stack that has created it, or that declares it and has used it on that node. Its name alone
 * proves nothing.
 * @returns undefined if the stack has nothing to do with it.
 */
export function decideVolumeAction(
  view: View,
  { stack, specs, isConfined }: VolumeOwner,
  { name, stackName, users, containers, driver, absence }: ListedVolume,
): Pick<StackVolume, 'action' | 'note'> | undefined {
  const isOwn = (replica: string) => specs.some(({ Name }) => Name === parseServiceName(replica))
  if ((stackName !== stack && !users.some(isOwn)) || name.includes('{{')) return undefined
  const leave = (note: string) => ({ action: 'leave', note }) as const
  if (driver === 'bind') return leave('it is a path of the host')
  if (absence === 'node removed') return leave('its node has left the swarm')
  const mounts = specs.flatMap((spec) => listMounts(spec, name))
  // One mount is enough, because a removed service may have declared a volume that is external by now.
  const isExternal = mounts.some(({ VolumeOptions }) => VolumeOptions?.Labels?.[stackLabel] !== stack)
  if (isExternal) return leave('it is external')
  if (mounts.length === 0 && (stackName !== stack || !isNamedAfter(stack, name)))
    return leave('the stack no longer declares it')
  if (isConfined && !isNamedAfter(stack, name)) return leave('only an administrator can delete it')
  const isShared = servicesMounting(view, name).some((service) => getStackName(service) !== stack)
  const hasOtherUsers = users.some((replica) => !isOwn(replica) && !isNamedAfter(stack, replica))
  if (isShared || hasOtherUsers || (stackName ?? stack) !== stack)
    return leave('it is shared outside the stack')
  return containers.length > 0 ? leave('a container outside the stack has it') : { action: 'remove' }
}

/** Returns the services that mount a volume in any release that may still run. */
export function servicesMounting(view: View, name: string) {
  return view.services
    .unsorted()
    .filter((service) => liveReleases(service).some(({ spec }) => listMounts(spec, name).length > 0))
}

/** Returns the mounts that may mean this volume. A template for a slot, a node or a task stands for any text. */
function listMounts({ Name, TaskTemplate: task }: WithName<ServiceSpec>, name: string): readonly Mount[] {
  return (task?.ContainerSpec?.Mounts ?? []).filter(({ Type, Source = '' }) => {
    if (Type !== 'volume' || !Source.includes('{{')) return Type === 'volume' && Source === name
    const [start = '', ...rest] = Source.replaceAll(/\{\{\s*\.Service\.Name\s*\}\}/g, Name)
      .replaceAll(/\{\{\s*\.Task\.Name/g, `${Name}.{{`)
      .split(/\{\{[^{}]*\}\}/)
    return name.startsWith(start) && name.endsWith(rest.at(-1) ?? '')
  })
}
