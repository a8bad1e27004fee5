// Filters the store for users who are not administrators. A deployer sees only its own stacks, and the objects that an
// administrator has granted to them. A viewer may be limited to some stacks too, and never sees values that could be
// passwords.

import { memoize } from '../../env/memoize.js'
import { mapValues } from '../../env/own.js'
import { listGrantsOfKind, isNamedAfter, type GrantKind } from '../../model/access/access.js'
import { isHookLabel, maskHookVariables } from '../../model/labels/hooks.js'
import { hidden, type Visibility } from '../../model/access/visibility.js'
import type { BucketWitness, Config, Meta, PreviewRights, User } from '../../model/objects.js'
import type { Driver, ServiceSpec, TaskSpec, WithName } from '../../model/spec/index.js'
import { stackLabel, getStackName } from '../../model/stacks/stack.js'
import type { View } from '../../store/store.js'
import type { ReadTable } from '../../store/table.js'
import type { SwarmEvent } from '../events/event.js'
import { withoutStoredValues } from '../policy/hidden-values.js'
import { listDeployedSpecs } from '../releases/deployed.js'
import { mapSpecs } from '../../model/services/releases.js'

/** Returns an object as a user may see it, or undefined to hide it. */
type Show<T> = (object: T) => T | undefined

/** Says which stacks a user sees. A viewer without stacks sees all of them, and the objects outside any stack. */
export function getUserVisibility({ role, stacks }: User): Visibility {
  if (stacks.length === 0) return { includes: () => role !== 'deploy' }
  return { includes: (stack) => stack !== undefined && stacks.includes(stack) }
}

/**
 * Whether a user sees an object that has no labels, by its name: a local volume, or an object that has been removed.
 */
export function seesName(view: View, user: User, kind: GrantKind | undefined, name: string): boolean {
  return (
    getUserVisibility(user).includes(undefined) ||
    user.stacks.some((stack) => isNamedAfter(stack, name)) ||
    (kind !== undefined && isGranted(view, user, kind, name))
  )
}

/**
 * Whether a user sees an event. An event has no labels, and its object may be gone, so the object's name must start
 * with one of the user's stacks.
 */
export function seesEvent(view: View, user: User, { type, id, attributes }: SwarmEvent): boolean {
  if (type === 'node') return true
  if (!seesName(view, user, undefined, attributes['service.name'] ?? attributes['name'] ?? '')) return false
  // If the object still exists, its labels decide. For a task's event, the labels of its service decide.
  const table = type === 'task' ? 'services' : (`${type}s` as const)
  const objectId = type === 'task' ? (attributes['service'] ?? '') : id
  if (view[table].get(objectId) === undefined) return true
  return restrictedView(user, view)[table].get(objectId) !== undefined
}

function isGranted(view: View, user: User, kind: GrantKind, name = ''): boolean {
  const grants = user.stacks.flatMap((stack) => view.stacks.get(stack)?.grants ?? [])
  if (user.previews !== undefined && (kind === 'secret' || kind === 'config')) {
    const original = view.stacks.get(user.previews.original)
    grants.push(...listPreviewGrants(user.previews, original?.grants))
  }
  return listGrantsOfKind(grants, kind).includes(name)
}

/** Returns the original's grants from which its previews derive theirs. Only its data needs its secrets. */
function listPreviewGrants({ withData }: PreviewRights, grants: readonly string[] = []): readonly string[] {
  return withData ? grants : grants.filter((grant) => !grant.startsWith('secret='))
}

/** Whether a user may list the stored variables of a stack. */
export function seesVariables(user: User, stack: string): boolean {
  if (user.previews?.withData && user.previews.original === stack) return true
  return getUserVisibility(user).includes(stack)
}

/**
 * Returns the store as a viewer or deployer sees it. The routes read nothing else for such a user. So other stacks are
 * absent from every list, filter, look-up and status, as if they did not exist.
 */
export const restrictedView = memoize((user: User, view: View): View => {
  const visibility = getUserVisibility(user)
  const isNamed = (name: string) => seesName(view, user, undefined, name)
  const hidesValues = user.role === 'view'
  const table = <T extends Meta, I extends string>(source: ReadTable<T, I>, show: Show<T>) =>
    filterTable(source, show, () => view.stacks.list())
  const where = <T extends Meta, I extends string>(
    source: ReadTable<T, I>,
    isVisible: (object: T) => boolean,
    redact?: (object: T) => T,
  ) => {
    const shown = redact !== undefined && hidesValues ? memoize(redact) : (object: T) => object
    return table(source, (object) => (isVisible(object) ? shown(object) : undefined))
  }
  const isOwn = (object: Parameters<typeof getStackName>[0]) => visibility.includes(getStackName(object))
  const isUsable = (kind: GrantKind) => (object: Pick<Config, 'spec'>) =>
    isOwn(object) || isGranted(view, user, kind, object.spec.Name)
  const redactSpec = (spec: WithName<ServiceSpec>) => redactService(withoutStoredValues(view, spec))
  const withSpec = <T extends { readonly spec: WithName<ServiceSpec> }>(object: T) => ({
    ...object,
    spec: redactSpec(object.spec),
  })
  return {
    clusters: table(
      view.clusters,
      ({
        unlockKey: _key,
        accessCa: _ca,
        backupTarget,
        formerBackupTarget: _left,
        bucketWitness,
        notify: _url,
        notifyChannels: _urls,
        heartbeat: _heartbeat,
        acmeKeyPem: _account,
        acmeAccounts: _accounts,
        ...cluster
      }) => ({
        ...cluster,
        rootCa: { certPem: cluster.rootCa.certPem, lastForcedRotation: 0 },
        joinTokens: { worker: '', manager: '' },
        ...(backupTarget && { backupTarget: { url: hidden, credentials: '', key: '', image: '' } }),
        ...(bucketWitness && { bucketWitness: withoutErrorTexts(bucketWitness) }),
      }),
    ),
    nodes: view.nodes,
    // No route lists images. The status looks up those of visible services.
    localImages: view.localImages,
    certificates: where(view.certificates, () => false),
    networks: where(
      view.networks,
      (network) => network.spec.Ingress === true || isUsable('network')(network),
    ),
    secrets: where(view.secrets, isUsable('secret'), ({ spec, ...secret }) => ({
      ...secret,
      spec: { ...spec, ...(spec.Driver && { Driver: redactDriver(spec.Driver) }) },
    })),
    configs: where(view.configs, isUsable('config'), ({ spec: { Data: _data, ...spec }, ...config }) => ({
      ...config,
      spec,
    })),
    volumes: where(
      view.volumes,
      ({ spec }) => visibility.includes(undefined) || isGranted(view, user, 'volume', spec.Name),
      (volume) => ({ ...volume, spec: { ...volume.spec, Driver: { ...volume.spec.Driver, Options: {} } } }),
    ),
    localVolumes: table(view.localVolumes, (copy) => {
      const users = copy.users.filter(isNamed)
      const mountedBy = copy.mountedBy.filter(({ serviceName }) => isNamed(serviceName))
      const isVisible = users.length > 0 || seesName(view, user, 'volume', copy.source)
      return isVisible ? { ...copy, users, mountedBy } : undefined
    }),
    // Hide the errors of restores: they may name the backup target, or quote the output of a command.
    volumeMoves: table(view.volumeMoves, (move) => {
      if (!move.volumes.every(isNamed)) return undefined
      if (move.recovery?.obstacle) return { ...move, recovery: { ...move.recovery, obstacle: hidden } }
      return move.restore && move.error !== undefined ? { ...move, error: hidden } : move
    }),
    operations: table(view.operations, (operation) => {
      if (!visibility.includes(operation.stack)) return undefined
      const { state, message, obstacle } = operation.status
      const texts = { message: state === 'undone' ? hidden : message, ...(obstacle && { obstacle: hidden }) }
      const { warnings: _warnings, undoReason: _reason, ...shown } = operation
      return { ...shown, status: { ...operation.status, ...texts } }
    }),
    backups: table(view.backups, (job) => {
      if (!isNamed(job.id)) return undefined
      const { failure, recentRuns, unfitNodes, failoverObstacle } = job
      return {
        ...job,
        ...(failure && { failure: { ...failure, error: hidden } }),
        ...(recentRuns && {
          recentRuns: recentRuns.map(({ lastLines: _output, ...run }) =>
            run.error === undefined ? run : { ...run, error: hidden },
          ),
        }),
        // The reason why a node is unfit may mention another stack's task.
        ...(unfitNodes && {
          unfitNodes: Object.fromEntries(Object.keys(unfitNodes).map((id) => [id, hidden])),
        }),
        ...(unfitNodes && failoverObstacle && { failoverObstacle: hidden }),
      }
    }),
    drills: table(view.drills, (drill) => {
      if (!visibility.includes(drill.id)) return undefined
      const { failure } = drill
      return failure ? { ...drill, failure: { ...failure, error: hidden, lastLines: [] } } : drill
    }),
    standbyPairs: where(view.standbyPairs, ({ id }) =>
      view.services.by('name', id.toLowerCase()).some(isOwn),
    ),
    services: where(view.services, isOwn, (service) => mapSpecs(service, redactSpec)),
    revisions: where(view.revisions, isOwn, withSpec),
    removedServices: where(view.removedServices, isOwn, withSpec),
    removedStacks: where(view.removedStacks, ({ id }) => visibility.includes(id)),
    variables: where(
      view.variables,
      ({ stack }) => seesVariables(user, stack),
      (variable) => ({ ...variable, value: hidden, formerValues: [] }),
    ),
    // The error of a restore may name the backup target.
    stackCopies: table(view.stackCopies, (copy) => {
      if (!visibility.includes(copy.id)) return undefined
      const error = copy.error === undefined ? {} : { error: 'an administrator can see why' }
      return { ...copy, ...error, ...(hidesValues && { sitePassword: hidden }) }
    }),
    deployments: where(
      view.deployments,
      ({ stack }) => visibility.includes(stack),
      ({ model: _model, storedValues: _values, ...deployment }) => ({
        ...deployment,
        services: listDeployedSpecs(deployment).map(redactSpec),
      }),
    ),
    tasks: where(
      view.tasks,
      ({ serviceAnnotations }) => visibility.includes(serviceAnnotations.labels[stackLabel]),
      (task) => {
        const { name: Name, labels: Labels } = task.serviceAnnotations
        const shown = redactSpec({ Name, Labels, TaskTemplate: task.spec })
        const serviceAnnotations = { ...task.serviceAnnotations, labels: shown.Labels ?? {} }
        return { ...task, spec: shown.TaskTemplate ?? {}, serviceAnnotations }
      },
    ),
    crashes: where(view.crashes, ({ serviceId }) => {
      const service = view.services.get(serviceId)
      return service !== undefined && isOwn(service)
    }),
    users: where(view.users, ({ id }) => id === user.id),
    writeParts: where(view.writeParts, () => false),
    logins: where(view.logins, ({ id }) => id === user.fingerprint),
    stacks: table(view.stacks, (access) => {
      if (user.previews?.original === access.id)
        return { ...access, grants: listPreviewGrants(user.previews, access.grants) }
      return visibility.includes(access.id) ? access : undefined
    }),
    audit: where(
      view.audit,
      ({ stack, concernsAllStacks }) => concernsAllStacks ?? visibility.includes(stack),
    ),
  }
})

/**
 * Wraps a table, so that every read passes its objects through `show`.
 * @param grantsOf returns an object whose identity changes whenever grants change. It is part of the cache key, because
 * the result of `show` depends on the grants.
 */
function filterTable<T extends Meta, I extends string>(
  source: ReadTable<T, I>,
  show: Show<T>,
  grantsOf: () => object,
): ReadTable<T, I> {
  // The routes cache the JSON of a list for as long as it is the same array.
  const cached = memoize((objects: readonly T[], _grants: object) =>
    objects.flatMap((object) => show(object) ?? []),
  )
  const filter = (objects: readonly T[]) => cached(objects, grantsOf())
  return {
    get(id) {
      const object = source.get(id)
      return object && show(object)
    },
    list: () => filter(source.list()),
    unsorted: () => filter(source.list()),
    get size() {
      return filter(source.list()).length
    },
    byIdPrefix: (prefix) => filter(source.byIdPrefix(prefix)),
    by: (index, key) => filter(source.by(index, key)),
    countBy: (index, key) => filter(source.by(index, key)).length,
  }
}

function redactService(spec: WithName<ServiceSpec>): WithName<ServiceSpec> {
  const { Labels, TaskTemplate = {} } = spec
  return { ...spec, ...(Labels && { Labels: redactLabels(Labels) }), TaskTemplate: redactTask(TaskTemplate) }
}

const redactLabels = memoize((labels: Readonly<Record<string, string>>) =>
  mapValues(labels, (value, name) => (isHookLabel(name) ? maskHookVariables(value, hidden) : value)),
)

/** Hides the values that often are passwords: environment variables, and the options of drivers. */
const redactTask = memoize(({ ContainerSpec: container, LogDriver, ...task }: TaskSpec): TaskSpec => {
  const { Env, Mounts } = container ?? {}
  return {
    ...task,
    ...(LogDriver && { LogDriver: redactDriver(LogDriver) }),
    ContainerSpec: {
      ...container,
      ...(Env && { Env: Env.map((text) => text.replace(/=.*/s, `=${hidden}`)) }),
      ...(Mounts && {
        Mounts: Mounts.map((mount) => {
          const { VolumeOptions: options } = mount
          if (options?.DriverConfig === undefined) return mount
          return { ...mount, VolumeOptions: { ...options, DriverConfig: redactDriver(options.DriverConfig) } }
        }),
      }),
    },
  }
})

function redactDriver({ Options, ...driver }: Driver): Driver {
  const names = Object.keys(Options ?? {})
  return { ...driver, ...(Options && { Options: Object.fromEntries(names.map((name) => [name, hidden])) }) }
}

/** The error of a request may name the bucket's address, which only administrators see. */
function withoutErrorTexts(witness: BucketWitness): BucketWitness {
  const error = 'an administrator can see why'
  const checks = witness.checks.map((check) => (check.error === undefined ? check : { ...check, error }))
  return { ...witness, checks }
}
