import { badSpec, clusterError, errorText } from '../../../model/errors.js'
import { parseImageReference } from '../../../model/image-reference.js'
import type { ContainerSpec, HealthConfig } from '../../../model/spec/index.js'
import { dummyTemplateContext, expandContainerSpec } from '../../../model/template.js'

const msInNanos = 1e6

/**
 * Validates a container spec, after expanding its templates for a dummy task.
 * @throws {SwarmError} InvalidArgument.
 * Behaviour: moby/swarmkit manager/controlapi/service.go, validateContainerSpec.
 */
export function validateContainer(spec: ContainerSpec): void {
  const container = expand(spec)
  validateImage(container.Image ?? '')
  validateMounts(container)
  validateHealthCheck(container.Healthcheck ?? {})
}

function expand(spec: ContainerSpec): ContainerSpec {
  try {
    return expandContainerSpec(spec, dummyTemplateContext)
  } catch (error) {
    throw clusterError('InvalidArgument', errorText(error), { cause: error })
  }
}

function validateImage(image: string): void {
  if (image === '') throw badSpec('ContainerSpec: image reference must be provided')
  if (parseImageReference(image) === undefined) {
    throw badSpec(`ContainerSpec: ${JSON.stringify(image)} is not a valid repository/tag`)
  }
}

function validateMounts({ Mounts: mounts = [] }: ContainerSpec): void {
  const seen = new Set<string>()
  for (const { Target: target = '' } of mounts) {
    if (seen.has(target)) throw badSpec(`ContainerSpec: duplicate mount point: ${target}`)
    seen.add(target)
  }
  for (const { Type, Source, Target, VolumeOptions } of mounts) {
    if (Type !== 'cluster') continue
    if (!Source)
      throw badSpec(`ContainerSpec: cluster mount ${Target} needs a source, such as pgdata or group:logs`)
    if (VolumeOptions?.Subpath)
      throw badSpec(`ContainerSpec: cluster mount ${Target} cannot have a subpath: mount the whole volume`)
  }
}

function validateHealthCheck(check: HealthConfig): void {
  for (const name of ['Interval', 'Timeout', 'StartPeriod', 'StartInterval'] as const) {
    const nanos = check[name] ?? 0
    if (nanos !== 0 && nanos < msInNanos) {
      throw badSpec(`ContainerSpec: ${name} in HealthConfig cannot be less than 1ms`)
    }
  }
  if ((check.Retries ?? 0) < 0) throw badSpec('ContainerSpec: Retries in HealthConfig cannot be negative')
}
