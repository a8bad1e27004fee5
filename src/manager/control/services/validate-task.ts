import { nanosPerMs } from '../../../model/text/duration.js'
import { badField, badSpec, clusterError, errorText } from '../../../model/errors.js'
import { parseImageReference } from '../../../model/images/image-reference.js'
import { parseConstraint } from '../../../model/placement/parse-constraint.js'
import type { ContainerSpec, HealthConfig, Resources, TaskSpec } from '../../../model/spec/index.js'
import { dummyTemplateContext, expandContainerSpec } from '../../../model/services/template.js'
import { validateFileReferences } from './validate-references.js'

const leastNanoCpus = 1e6
const leastMemoryBytes = 4 * 1024 * 1024

/**
 * Validates the task template of a service, in Docker's order.
 * @throws {SwarmError} InvalidArgument; Unknown for a malformed constraint.
 * Behaviour: moby/swarmkit manager/controlapi/service.go, validateTaskSpec.
 */
export function validateTaskSpec(task: TaskSpec): void {
  validateResources(task.Resources?.Limits)
  validateResources(task.Resources?.Reservations)
  validateRestartPolicy(task)
  for (const expression of task.Placement?.Constraints ?? []) parseConstraint(expression)
  const container = task.ContainerSpec
  if (container === undefined) throw badSpec('TaskSpec: missing runtime')
  validateFileReferences(container)
  validateContainer(container)
}

function validateResources(resources: Resources | undefined): void {
  const cpus = resources?.NanoCPUs ?? 0
  if (cpus !== 0 && cpus < leastNanoCpus) {
    throw badSpec(
      `invalid cpu value ${goFloat(cpus / 1e9)}: Must be at least ${goFloat(leastNanoCpus / 1e9)}`,
    )
  }
  const memory = resources?.MemoryBytes ?? 0
  if (memory !== 0 && memory < leastMemoryBytes) {
    throw badSpec(`invalid memory value ${memory}: Must be at least 4MiB`)
  }
  // Reject only generic resources that could never be scheduled. swarmkit has a stricter check but discards its error,
  // so clients expect named resources to be accepted. A named resource counts as one unit of its kind.
  for (const { NamedResourceSpec: named, DiscreteResourceSpec: discrete } of resources?.GenericResources ??
    []) {
    const kind = named?.Kind ?? discrete?.Kind ?? ''
    const isOne = (named === undefined) !== (discrete === undefined)
    if (!isOne || kind === '' || (discrete?.Value ?? 0) < 0) {
      throw badSpec(`invalid argument for resource ${kind}`)
    }
  }
}

function validateRestartPolicy({ RestartPolicy: policy }: TaskSpec): void {
  if ((policy?.Delay ?? 0) < 0)
    throw badField('TaskTemplate.RestartPolicy.Delay', 'TaskSpec', 'restart-delay cannot be negative')
  if ((policy?.Window ?? 0) < 0)
    throw badField('TaskTemplate.RestartPolicy.Window', 'TaskSpec', 'restart-window cannot be negative')
}

/** Formats a number like Go's `%g`: `1e-09`, `0.0005`. */
function goFloat(value: number): string {
  const exponent = value === 0 ? 0 : Math.floor(Math.log10(Math.abs(value)))
  if (exponent >= -4 && exponent < 21) return String(value)
  return value.toExponential().replace(/e([+-])(\d)$/, 'e$10$2')
}

/**
 * Validates a container spec, after expanding its templates for a dummy task.
 * @throws {SwarmError} InvalidArgument.
 * Behaviour: moby/swarmkit manager/controlapi/service.go, validateContainerSpec.
 */
function validateContainer(spec: ContainerSpec): void {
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

const imageField = 'TaskTemplate.ContainerSpec.Image'
const mountsField = 'TaskTemplate.ContainerSpec.Mounts'

function validateImage(image: string): void {
  if (image === '') throw badField(imageField, 'ContainerSpec', 'image reference must be provided')
  if (parseImageReference(image) === undefined) {
    throw badField(imageField, 'ContainerSpec', `${JSON.stringify(image)} is not a valid repository/tag`)
  }
}

function validateMounts({ Mounts: mounts = [] }: ContainerSpec): void {
  const seen = new Set<string>()
  for (const { Target: target = '' } of mounts) {
    if (seen.has(target)) throw badField(mountsField, 'ContainerSpec', `duplicate mount point: ${target}`)
    seen.add(target)
  }
  for (const { Type, Source, Target, VolumeOptions } of mounts) {
    if (Type !== 'cluster') continue
    if (!Source)
      throw badField(
        mountsField,
        'ContainerSpec',
        `cluster mount ${Target} needs a source, such as pgdata or group:logs`,
      )
    if (VolumeOptions?.Subpath)
      throw badField(
        mountsField,
        'ContainerSpec',
        `cluster mount ${Target} cannot have a subpath: mount the whole volume`,
      )
  }
}

function badHealthCheck(name: keyof HealthConfig, text: string): Error {
  const details = { field: `TaskTemplate.ContainerSpec.Healthcheck.${name}`, text }
  return clusterError('InvalidArgument', `ContainerSpec: ${name} in HealthConfig ${text}`, { details })
}

function validateHealthCheck(check: HealthConfig): void {
  for (const name of ['Interval', 'Timeout', 'StartPeriod', 'StartInterval'] as const) {
    const nanos = check[name] ?? 0
    if (nanos !== 0 && nanos < nanosPerMs) {
      throw badHealthCheck(name, 'cannot be less than 1ms')
    }
  }
  if ((check.Retries ?? 0) < 0) throw badHealthCheck('Retries', 'cannot be negative')
}
