import { argv } from '../../../src/model/shell.js'
import { specChanges } from '../../../src/routes/services/spec-changes.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { serviceName } from '../api/derived.js'
import { call } from '../api/http.js'
import { refreshStatus } from '../api/live.js'
import type { Service } from '../api/types.js'
import { count } from '../model/format.js'
import type { Action } from '../parts/dialog.js'

/** Reads the service again before updating it, so that changes made while the dialog was open are kept. */
async function update(id: string, change: (spec: ServiceSpec) => ServiceSpec): Promise<void> {
  const { Spec, Version } = await call('GET /services/{id}', { id })
  await call('POST /services/{id}/update', {
    id,
    query: { version: Version.Index, registryAuthFrom: 'spec' },
    json: change(Spec),
  })
  refreshStatus()
}

function updating(
  service: Service,
  change: (spec: ServiceSpec, values: Readonly<Record<string, string>>) => ServiceSpec,
): Pick<Action, 'preview' | 'run'> {
  return {
    preview: (values) => {
      const changes = specChanges(service.Spec, change(service.Spec, values))
      return changes.length === 0 ? { refusal: 'Nothing would change yet.' } : { changes }
    },
    run: (values) => update(service.ID, (spec) => change(spec, values)),
  }
}

export const replicasOf = ({ Spec }: Service): number | undefined =>
  Spec.Mode?.Replicated === undefined ? undefined : (Spec.Mode.Replicated.Replicas ?? 1)

export function scale(service: Service): Action {
  const name = serviceName(service)
  return {
    title: `Scale ${name}`,
    fields: [
      { name: 'replicas', label: 'Replicas', kind: 'number', value: String(replicasOf(service) ?? 1) },
    ],
    verb: 'Scale',
    ...updating(service, (spec, { replicas }) => ({
      ...spec,
      Mode: { Replicated: { Replicas: Number(replicas) } },
    })),
    command: ({ replicas = '' }) => argv('docker service scale', `${name}=${replicas}`),
    done: `${name} is being scaled.`,
  }
}

export function changeImage(service: Service): Action {
  const name = serviceName(service)
  return {
    title: `Change the image of ${name}`,
    fields: [{ name: 'image', label: 'Image', value: service.Spec.TaskTemplate?.ContainerSpec?.Image ?? '' }],
    verb: 'Update',
    ...updating(service, (spec, { image = '' }) => withContainer(spec, { Image: image })),
    command: ({ image = '' }) => argv('docker service update', { '--image': image }, name),
    done: `${name} is being updated.`,
  }
}

/** @param memoryBytes the memory that the scheduler reserves for each task. */
export function reserve(service: Service, nanoCpus: number, memoryBytes: number): Action {
  const name = serviceName(service)
  return {
    title: `Change what ${name} reserves`,
    fields: [
      { name: 'cpus', label: 'CPUs', value: String(nanoCpus / 1e9) },
      {
        name: 'memory',
        label: 'Memory in MiB',
        kind: 'number',
        value: String(Math.floor(memoryBytes / 2 ** 20)),
      },
    ],
    verb: 'Update',
    ...updating(service, (spec, { cpus, memory }) => ({
      ...spec,
      TaskTemplate: {
        ...spec.TaskTemplate,
        Resources: {
          ...spec.TaskTemplate?.Resources,
          Reservations: {
            ...spec.TaskTemplate?.Resources?.Reservations,
            NanoCPUs: Math.round(Number(cpus) * 1e9),
            MemoryBytes: Number(memory) * 2 ** 20,
          },
        },
      },
    })),
    command: ({ cpus = '', memory = '' }) =>
      argv('docker service update', { '--reserve-cpu': cpus, '--reserve-memory': `${memory}m` }, name),
    done: `${name} is being updated.`,
  }
}

function withContainer(
  spec: ServiceSpec,
  change: Partial<NonNullable<NonNullable<ServiceSpec['TaskTemplate']>['ContainerSpec']>>,
): ServiceSpec {
  const { TaskTemplate: template } = spec
  return {
    ...spec,
    TaskTemplate: { ...template, ContainerSpec: { ...template?.ContainerSpec, ...change } },
  }
}

export function restart(service: Service, tasks: number): Action {
  const name = serviceName(service)
  const { Parallelism = 1, Order = 'stop-first' } = service.Spec.UpdateConfig ?? {}
  return {
    title: `Restart ${name}`,
    verb: 'Restart',
    preview: () => ({
      notes: [
        `${count(tasks, 'task')} will be replaced, ${Parallelism === 0 ? 'all at once' : `${Parallelism} at a time`}.`,
        Order === 'start-first'
          ? 'Each new task starts before the old one stops.'
          : 'Each old task stops before the new one starts.',
      ],
    }),
    command: () => argv('docker service update --force', name),
    run: () =>
      update(service.ID, (spec) => ({
        ...spec,
        TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: (spec.TaskTemplate?.ForceUpdate ?? 0) + 1 },
      })),
    done: `${name} is being restarted.`,
  }
}

export function rollBack(service: Service, revision: number): Action {
  const name = serviceName(service)
  return {
    title: `Go back to revision ${revision} of ${name}`,
    verb: 'Roll back',
    preview: async () => {
      const { revisions } = await call('GET /skep/v1/services/{id}/history', { id: service.ID })
      const [now, wanted] = [revisions[0], revisions.find((one) => one.revision === revision)]
      return now && wanted
        ? { changes: specChanges(now.spec, wanted.spec) }
        : { refusal: 'This revision is no longer stored.' }
    },
    command: () => argv('skep history', name, { '--rollback': String(revision) }),
    run: async () => {
      await call('POST /skep/v1/services/{id}/rollback', { id: service.ID, query: { revision } })
      refreshStatus()
    },
    done: `${name} goes back to revision ${revision}.`,
  }
}

export function removeService(service: Service, tasks: number, whenDone: () => void): Action {
  const name = serviceName(service)
  return {
    title: `Remove ${name}`,
    fields: [{ name: 'name', label: 'Name of the service, to confirm', value: '' }],
    verb: 'Remove',
    isDangerous: true,
    preview: ({ name: typed }) => ({
      notes: [`${count(tasks, 'task')} will be stopped. Its history will be deleted, too. Volumes stay.`],
      ...(typed !== name && { refusal: `Type ${name} to confirm.` }),
    }),
    command: () => argv('docker service rm', name),
    run: async () => {
      await call('DELETE /services/{id}', { id: service.ID })
      whenDone()
    },
    done: `${name} is removed.`,
  }
}
