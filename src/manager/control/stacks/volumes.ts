import { isDeepStrictEqual } from 'node:util'
import { isNamedAfter } from '../../../model/access.js'
import { wrongState } from '../../../model/errors.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { stackLabel } from '../../../model/stack.js'
import { servicesWithData } from '../../policy/service-data.js'
import type { View } from '../../../store/store.js'
import { checkDataIsKept } from '../dropped-data.js'
import type { Control } from '../interface.js'
import { nameConflict } from './ownership.js'

/** A named volume of a stack, with the driver and options that a service's mount specifies for it. */
interface DeclaredVolume {
  readonly name: string
  readonly stack: string
  readonly settings: { readonly driver: string; readonly driver_opts: Readonly<Record<string, string>> }
}

/**
 * Checks a stack's volumes for conflicts with those that existing services mount. Docker Engine would silently ignore
 * changed options for a volume that already exists.
 * @throws {SwarmError} FailedPrecondition for changed options; AlreadyExists if two stacks derive the same name.
 */
export function checkVolumes(view: View, stack: string, services: readonly ServiceSpec[]): void {
  const existing = view.services.list().flatMap(({ spec }) => declaredVolumes(spec))
  for (const { name, settings } of services.flatMap(declaredVolumes)) {
    const same = existing.filter((volume) => volume.name === name)
    const own = same.filter((volume) => volume.stack === stack)
    const rival = same.find((volume) => isNamedAfter(volume.stack, name))
    if (own.length === 0 && rival !== undefined && isNamedAfter(stack, name)) {
      throw nameConflict('volume', name, rival.stack)
    }
    if (own.length === 0 || own.some((volume) => isDeepStrictEqual(volume.settings, settings))) continue
    // The options may hold a password, so the text does not show them.
    throw wrongState(
      `volume ${name} cannot get another driver or other driver_opts: give it a new \`name\`. Or remove its services, and then run 'docker volume rm ${name}' on each node that has it`,
    )
  }
}

/** @throws {SwarmError} FailedPrecondition if a deployment separates a service from its data without the user's word. */
export function checkData(
  view: View,
  { name, stack, prune, leaveData = [] }: Parameters<Control['deployStack']>[0],
): void {
  const after = stack.services
  const created = after.filter(({ Name = '' }) => view.services.countBy('name', Name.toLowerCase()) === 0)
  checkDataIsKept({ before: servicesWithData(view, name), after, created, prune, leaveData })
}

function declaredVolumes({ TaskTemplate: task }: ServiceSpec): readonly DeclaredVolume[] {
  return (task?.ContainerSpec?.Mounts ?? []).flatMap(({ Source: name = '', VolumeOptions: options }) => {
    const stack = options?.Labels?.[stackLabel]
    if (name === '' || stack === undefined) return []
    const { Name: driver, Options = {} } = options?.DriverConfig ?? {}
    return [{ name, stack, settings: { driver: driver || 'local', driver_opts: { ...Options } } }]
  })
}
