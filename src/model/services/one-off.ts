// `skep run SERVICE COMMAND` runs a one-off task, like `docker compose run`. It does so by creating a job whose spec is
// derived from the service's spec.

import { optionNames } from '../labels/container-options.js'
import { getDataId, buildReplicaIdentity } from '../volumes/local-volumes.js'
import { withDeclared } from '../volumes/mount-kinds.js'
import type { Task } from '../objects.js'
import { joinedNetworks } from '../networks/joined-networks.js'
import { isGlobal } from './service-mode.js'
import type { ContainerSpec, ServiceSpec, WithName } from '../spec/index.js'
import { stackLabel } from '../stacks/stack.js'

/** Marks the job of `skep run SERVICE COMMAND`. Its value is the name of that service. */
export const oneOffLabel = 'skep.one-off'

export function isOneOff({ Labels }: ServiceSpec): boolean {
  return Labels?.[oneOffLabel] !== undefined
}

/**
 * Whether the task gets the input of `skep run`. Such a task starts only when that client has attached, so that no
 * prompt is lost.
 */
export function isInteractive({
  serviceAnnotations,
  spec,
}: Pick<Task, 'serviceAnnotations' | 'spec'>): boolean {
  return spec.ContainerSpec?.OpenStdin === true && oneOffLabel in serviceAnnotations.labels
}

/**
 * The service's labels that the job inherits: those that say how a container runs, and on which data. Other labels
 * would give the job traffic, backups or a schedule.
 */
const inheritedLabels = new Set([
  stackLabel,
  ...[
    ...optionNames,

    'api',
    'confined',
    'data',
    'image',
    'network-mode',
    'pinned',
    'post-start',
    'scratch',
    'volume-copies',
  ].map((name) => `skep.${name}`),
])
const maxNameLength = 63

export interface OneOff {
  /** Makes the job's name unique. */
  readonly suffix: string
  /** The replica whose volumes the task gets, if their names have placeholders. */
  readonly slot: number
  /** Replaces fields of the service's container. `Env` adds to its variables. */
  readonly changes: ContainerSpec
}

/** Returns a job that runs a service's container once. It has no ports, DNS names or routes, so it gets no traffic. */
export function oneOffSpec(
  service: { readonly id?: string; readonly spec: ServiceSpec },
  { suffix, slot, changes }: OneOff,
): WithName<ServiceSpec> {
  const { spec } = service
  const labelled = withDeclared(spec, 'scratch', isGlobal(spec) ? ['all'] : [])
  const { Name = '', Labels, TaskTemplate = {} } = labelled
  const { Hostname: _dnsName, Mounts = [], Env = [], ...container } = TaskTemplate.ContainerSpec ?? {}
  const variables = new Map([...Env, ...(changes.Env ?? [])].map((entry) => [entry.split('=')[0], entry]))
  const ending = `-run-${suffix}`
  return {
    Name: Name.slice(0, maxNameLength - ending.length) + ending,
    Labels: { ...labelsWhere(Labels, (key) => inheritedLabels.has(key)), [oneOffLabel]: Name },
    Mode: { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } },
    TaskTemplate: {
      ...TaskTemplate,
      RestartPolicy: { Condition: 'none' },
      Networks: joinedNetworks(spec).map(({ Aliases: _names, ...network }) => network),
      ContainerSpec: {
        ...container,
        TTY: false,
        OpenStdin: false,
        ...changes,
        Env: [...variables.values()],
        // Reverse proxies that discover containers by label would otherwise route requests to the job.
        Labels: labelsWhere(container.Labels, (key) => !/^(traefik|caddy)/i.test(key)),
        Mounts: Mounts.map((mount) => ({
          ...mount,
          Source: getDataId(mount, buildReplicaIdentity(service, slot)).source,
        })),
        Healthcheck: { Test: ['NONE'] },
      },
    },
  }
}

function labelsWhere(labels: ServiceSpec['Labels'], keeps: (key: string) => boolean) {
  return Object.fromEntries(Object.entries(labels ?? {}).filter(([key]) => keeps(key)))
}
