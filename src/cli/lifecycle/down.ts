// `skep down` and `skep rm`. Both print what they would remove, ask, stop the services in dependency order, and remove
// them. A volume "copy" is the instance of a local volume on one node.
import { Command } from 'commander'
import { type DaemonClient, DaemonError, filtersQuery, tolerating } from '../../client/daemon-client.js'
import { containersShape } from '../../client/responses.js'
import type { Project } from '../../compose/project.js'
import { toServiceName } from '../../compose/stack/adapt/swarm-names.js'
import { describeLastBackup } from '../../model/backups/backup-text.js'
import { hasReason } from '../../model/errors.js'
import { listDataTargets } from '../../model/volumes/service-data.js'
import { isPreStartJob } from '../../model/stacks/pre-start.js'
import { stackLabel } from '../../model/stacks/stack.js'
import { formatBytes } from '../../model/text/units.js'
import { splitFilterValues } from '../../model/filters.js'
import { call, type Api } from '../../routes/call.js'
import type { RouteResponse } from '../../routes/schema/index.js'
import type { StackVolume } from '../../routes/schema/lifecycle.js'
import { confirm } from '../ask.js'
import type { Outline } from '../compose/outline.js'
import { choiceOption, hostOption, outcomeOption, stopTimeoutOption } from '../flags.js'
import { setOutcome } from '../outcome.js'
import {
  asService,
  findSubject,
  listServices,
  expandToServices,
  type StackOrService,
} from '../names/index.js'
import { UnknownName } from '../names/resolve.js'
import { removeImages } from '../project/images.js'
import { formatTable } from '../table.js'
import { formatEffectLines } from '../deploy/text.js'
import { sortDependentsFirst } from './order.js'
import { loadActiveProject, loadOutline, orphansOption, select, withPreStartJobs } from './select.js'
import { newId } from '../../env/id.js'
import { env } from '../env.js'
import { watchStopHooks } from './stop-hooks.js'
import { connect } from '../target.js'
import { formatRelativeTime } from '../times.js'
import { readStates } from '../status/states.js'
import { findLocalDeclaration } from '../names/declarations.js'

type Removal = Omit<RemovalPlan, 'basis' | 'effects'> & Partial<RemovalPlan>
type RemovalPlan = RouteResponse<'POST /skep/v1/stacks/{id}/remove/plan'>

const cleanupTimeoutMs = 30_000

interface RemovalOptions {
  /** Deletes all volumes of the stacks. */
  readonly volumes?: boolean
  /** Deletes only these volumes, each on the node that it names. */
  readonly copies?: readonly StackVolume[]
  /** A stack's plan with its volumes, if the caller has it already. The nodes measure the volumes for each plan. */
  readonly planned?: { readonly name: string; readonly plan: Removal | undefined } | undefined
  /** `--timeout`, in seconds. */
  readonly timeout?: number | undefined
  readonly dryRun: boolean
  /** Asks the user if necessary, and throws if they decline. */
  readonly consent: (question: string) => unknown
}

export const downCommand = new Command('down')
  .summary('Remove a stack or services, and perhaps the data')
  .description(
    `Lists what goes, asks, and removes it. A stack loses its services, networks, secrets, configs and history. External
volumes, paths of the hosts and backups always stay. Without a name, takes this directory's Compose project. Without a
terminal, only a full name needs --yes.`,
  )
  .argument('[SERVICE|STACK...]')
  .option('-v, --volumes', 'Also delete their volumes on all nodes, even after an earlier removal', false)
  .addOption(orphansOption())
  .addOption(stopTimeoutOption())
  .addOption(choiceOption('--rmi <local|all>', 'Also remove its built images, or all, from the manager'))
  .option('--dry-run', 'Only list what would be removed', false)
  .option('-y, --yes', 'Do not ask', false)
  .addOption(hostOption())
  .addOption(outcomeOption('what was removed, or would be'))
  .action(async (names, { volumes, removeOrphans, rmi, timeout, dryRun, yes }) => {
    const api = connect()
    let loading: Promise<Project | undefined> | undefined
    const load = () => (loading ??= loadProjectOf(names, volumes ? 'volumes' : 'services'))
    const model = rmi && areInComposeFile(names) ? (await loadActiveProject(names))?.model : undefined
    if (rmi && model === undefined)
      throw new Error('--rmi needs the Compose file, and its names for services')
    const selected = await select(api, names, { removeOrphans, find: findEvenIfRemoved, load })
    const subjects = await withPreStartJobs(api, selected)
    // Compose never asks. So without a terminal, `--yes` is needed only if a name is not a service of the Compose file.
    const isScript = !process.stdin.isTTY && areInComposeFile(names)
    const consent = (question: string) => !yes && !isScript && confirm(question)

    const chosen = volumes ? await findComposeVolumes(api, await load(), names, subjects, 'all') : undefined
    // If all volumes of a stack go, its removal deletes them. Otherwise they are deleted one by one.
    if (chosen === undefined || (chosen.isAll && subjects[0]?.kind === 'stack')) {
      await remove(api, subjects, { timeout, dryRun, consent, volumes, planned: chosen?.planned })
    } else {
      await remove(api, subjects, { timeout, dryRun, consent, copies: chosen.copies })
    }
    if (rmi && model && !dryRun) await removeImages(api, model, names, rmi)
  })

export const rmCommand = new Command('rm')
  .summary('Remove stopped services')
  .description(
    `Like 'skep down', for the services that are stopped or have completed. Networks and named volumes stay.`,
  )
  .argument('[SERVICE|STACK...]')
  .option('-f, --force', 'Do not ask', false)
  .option('-s, --stop', 'Also remove running services', false)
  .option('-v, --volumes', 'Also delete their anonymous volumes', false)
  .option('--dry-run', 'Only list what would be removed', false)
  .addOption(hostOption())
  .addOption(outcomeOption('what was removed, or would be'))
  .action(async (names, { force, stop, volumes, dryRun }) => {
    const api = connect()
    const services = await expandToServices(api, await select(api, names))
    const states = await readStates(api, services)
    const ended = states.filter(({ state }) => stop || state === 'stopped' || state === 'complete')
    const selected = services
      .filter(({ id, spec }) => !isPreStartJob(spec) && ended.some(({ serviceId }) => serviceId === id))
      .map(({ name }) => asService(name))
    const subjects = await withPreStartJobs(api, selected)
    const chosen = volumes
      ? await findComposeVolumes(api, await loadProjectOf(names, 'services'), names, subjects, 'anonymous')
      : undefined
    const consent = (question: string) => !force && confirm(question, '--force')
    if (chosen === undefined) await remove(api, subjects, { dryRun, consent, volumes })
    else await remove(api, subjects, { dryRun, consent, copies: chosen.copies })
  })

const areInComposeFile = (names: readonly string[]) =>
  names.every((name) => findLocalDeclaration('services', name) !== undefined)

/** Loads this directory's project, unless a name is not one of its services. */
const loadProjectOf = async (names: readonly string[], outline: Outline) =>
  areInComposeFile(names) ? loadOutline(outline, names) : undefined

async function remove(
  api: DaemonClient,
  subjects: readonly StackOrService[],
  { volumes = false, copies: chosen, planned, timeout, dryRun, consent }: RemovalOptions,
  done: Removal[] = [],
): Promise<void> {
  const copies = chosen ?? []
  const listed: Removal[] = []
  const list = (removal: Removal) => {
    listed.push(removal)
    console.log(removalText(removal))
  }
  const record = (removal: Removal) => {
    done.push(removal)
    setOutcome(joinRemovals(done))
  }
  const toRemove: (StackOrService & { readonly removal: Removal })[] = []
  for (const subject of subjects) {
    const isPlanned = subject.kind === 'stack' && subject.name === planned?.name
    const removal = isPlanned ? planned.plan : await preview(api, subject, volumes)
    if (removal !== undefined) list(chosen ? omitCopies(removal, chosen) : removal)
    if (removal !== undefined && removesAnything(removal)) toRemove.push({ ...subject, removal })
    else if (copies.length === 0) console.log(`Stack ${subject.name} has nothing to remove.`)
  }
  if (copies.length > 0) list({ changes: [], volumes: [...copies], warnings: [] })
  if (dryRun)
    return setOutcome({ ...joinRemovals(listed), effects: listed.flatMap(({ effects = [] }) => effects) })
  if (toRemove.length + copies.length === 0) return record(joinRemovals(listed))

  const deletesVolumes = volumes || copies.length > 0
  await consent(
    deletesVolumes ? 'Remove all of this, and delete the volumes forever?' : 'Remove all of this?',
  )

  for (const { kind, name: id, removal } of await sortDependentsFirst(api, toRemove)) {
    console.log(`Waiting for the containers of ${id} to stop.`)
    const listHookFailures = await watchStopHooks(api, [{ kind, name: id }])
    await stopFirst(api, { kind, name: id }, timeout)
    // As in Compose, a failed hook prevents the removal. The hook may have had to save the data.
    const failures = await listHookFailures()
    if (failures.length > 0)
      throw new Error(
        `${failures.join('\n')}\n${id} is stopped, but not removed. To remove it, repeat the command`,
      )
    try {
      if (kind === 'service') await call(api, 'DELETE /services/{id}', { id })
      const result = kind === 'service' ? removal : await removeStack(api, id, volumes, removal)
      record(chosen ? omitCopies(result, chosen) : result)
    } catch (error) {
      if (!hasReason(error, 'outdated')) throw error
      console.error(`! ${id} has changed since it was listed. It is stopped, and now has:`)
      await remove(api, [{ kind, name: id }], { volumes, timeout, dryRun, consent }, done)
      continue
    }
    await awaitCleanup(api, { kind, name: id })
    console.log(`Removed ${kind} ${id}.`)
  }
  for (const copy of copies) {
    const { name, nodeId, hostname } = copy
    await call(api, 'DELETE /skep/v1/volumes/{id}', { id: name, query: { node: nodeId } })
    record({ changes: [], volumes: [copy], warnings: [] })
    console.log(`Deleted ${name} on ${hostname}.`)
  }
}

/** Returns the API's result of a stack's removal, for any number of stacks, services and volumes. */
function joinRemovals(removals: readonly Removal[]): Removal {
  return {
    changes: removals.flatMap(({ changes }) => changes),
    volumes: removals.flatMap(({ volumes }) => volumes),
    warnings: removals.flatMap(({ warnings }) => warnings),
  }
}

function removesAnything({ changes, volumes }: Removal): boolean {
  return [...changes, ...volumes].some(({ action }) => action === 'remove')
}

/**
 * Finds the volumes that the Compose file gives to the chosen services, and that no other service mounts. Like Compose,
 * it spares all other volumes, because people protect a database by putting it into a separate file or profile.
 * @returns undefined if the names are not those of a Compose file. `isAll` is true if the stack has no other volumes.
 */
async function findComposeVolumes(
  api: Api,
  project: Project | undefined,
  names: readonly string[],
  subjects: readonly StackOrService[],
  kinds: 'all' | 'anonymous',
) {
  if (project === undefined) return undefined
  const { model, inactive } = project
  const getServiceName = (key: string) => toServiceName(model.name, key)
  const keys = names.length > 0 ? names : Object.keys(model.services)
  const isWholeStack = subjects[0]?.kind === 'stack'
  const [chosenServices, deployed, { services: recorded }, plan] = await Promise.all([
    expandToServices(api, subjects),
    // A service of any stack may mount one of the volumes, so list them all. That is unnecessary for a whole stack,
    // because the swarm's removal plan makes this check.
    listServices(api, isWholeStack ? { name: [`${model.name}_`] } : undefined),
    call(api, 'GET /skep/v1/service-data', { query: { stack: model.name } }),
    preview(api, { kind: 'stack', name: model.name }, true),
  ])
  const removed = chosenServices.map(({ name }) => name)
  const staying = deployed.filter(({ name }) => !removed.includes(name))

  const owners = [...removed]
  const namedVolumes = new Set<string | undefined>()
  if (kinds === 'all') {
    for (const key of keys) {
      owners.push(getServiceName(key))
      for (const { source = '' } of model.services[key]?.volumes ?? [])
        namedVolumes.add(model.volumes[source]?.name)
    }
  }

  const knownServices = [
    ...[...recorded, ...staying].map(({ spec }) => spec.Name ?? ''),
    ...removed,
    ...Object.keys({ ...model.services, ...inactive }).map(getServiceName),
  ]
  const isChosen = ({ name }: StackVolume) => {
    const isAnonymous = /-[\da-f]{6}\.\w+$/.test(name)
    return isAnonymous ? owners.includes(findOwner(name, knownServices)) : namedVolumes.has(name)
  }
  const isInUse = ({ name }: StackVolume) =>
    staying.some(({ spec }) =>
      spec.TaskTemplate?.ContainerSpec?.Mounts?.some(({ Source }) => Source === name),
    )

  const removable = plan?.volumes.filter(({ action }) => action === 'remove') ?? []
  const copies = removable.filter((volume) => isChosen(volume) && (isWholeStack || !isInUse(volume)))
  return { copies, isAll: copies.length === removable.length, planned: { name: model.name, plan } }
}

/**
 * Returns the service that an anonymous volume is named after. The longest match wins, because the volumes of a
 * service `db_backup` also begin with `db_`.
 */
function findOwner(volume: string, services: readonly string[]): string {
  const candidates = services.filter((service) => volume.startsWith(`${service}_`))
  const [longest = ''] = candidates.sort((a, b) => b.length - a.length)
  return longest
}

async function removeStack(api: Api, id: string, volumes: boolean, listed: Removal): Promise<Removal> {
  // Keep the volumes that the user was told would stay. Removing another stack in this command may have made them
  // unused, and so deletable, since the list was printed.
  const staying = volumes ? listed.volumes.filter(({ action }) => action === 'leave') : []
  const names = staying
    .map(({ name }) => name)
    .filter((name) => !listed.volumes.some((volume) => volume.name === name && volume.action === 'remove'))
  // `basis` protects those that do not fit into the URL: the swarm refuses to delete a volume that was not listed.
  const [keepVolumes = []] = splitFilterValues(names)
  const query = { volumes, keepVolumes, basis: listed.basis }
  const headers = { 'Idempotency-Key': newId(env) }
  const result = await sendAndWait((wait) =>
    call(api, 'DELETE /skep/v1/stacks/{id}', { id, headers, query: { ...query, ...wait } }),
  )

  for (const { action, name, nodeId, hostname, note } of result.volumes) {
    if (action !== 'leave') continue
    const wasAnnounced = listed.volumes.some(
      (volume) => volume.action === 'leave' && volume.name === name && volume.nodeId === nodeId,
    )
    if (!wasAnnounced) console.error(`! ${name} on ${hostname} stays: ${note}`)
  }
  return result
}

/**
 * Sends a request that waits for its result. The daemon can report a late error only by breaking the connection. In that
 * case, this repeats the request without a wait, to get the error's message.
 */
function sendAndWait<T>(
  send: (query: { readonly wait: true; readonly timeoutSeconds?: number }) => Promise<T>,
): Promise<T> {
  return send({ wait: true }).catch((error: unknown) => {
    if (error instanceof DaemonError) throw error
    return send({ wait: true, timeoutSeconds: 0 })
  })
}

/**
 * Stops services in dependency order, so that a worker can finish while its database runs. The removal alone would stop
 * them all at once.
 */
async function stopFirst(api: Api, { kind, name: id }: StackOrService, stopSeconds?: number) {
  const stop = (wait: object) =>
    call(api, `POST /skep/v1/${kind}s/{id}/stop`, { id, query: { ...wait, stopSeconds } })
  try {
    await tolerating([404], sendAndWait(stop))
  } catch (error) {
    // Continue with the removal, because a manager with a full disk refuses a stop but still accepts removals.
    if (!(error instanceof DaemonError)) throw error
    console.error(`! cannot stop ${id} before its removal: ${error.message}`)
  }
}

/** Waits until the daemon's own engine has deleted the stopped containers, which would block a `docker volume rm`. */
async function awaitCleanup(api: DaemonClient, { kind, name }: StackOrService): Promise<void> {
  const serviceLabel = 'com.docker.swarm.service.name'
  const label = [serviceLabel, `${kind === 'stack' ? stackLabel : serviceLabel}=${name}`]
  const path = `/containers/json?all=1&${filtersQuery({ label })}`
  const signal = AbortSignal.timeout(cleanupTimeoutMs)
  try {
    // Skip the wait for a user with the `deploy` role, who may not use the engine. The attempt would show in the audit
    // log.
    if ((await call(api, 'GET /skep/v1/whoami')).role !== 'admin') return
    for (;;) {
      const last = (await api.read(containersShape, 'GET', path, { signal })).at(-1)
      if (last === undefined) return
      await tolerating([404], api.send('POST', `/containers/${last.Id}/wait?condition=removed`, { signal }))
    }
  } catch (error) {
    if (!signal.aborted && !(error instanceof DaemonError)) throw error
    console.error(`! the engine may still have stopped containers of ${name}: see 'docker ps --all'`)
  }
}

/** Like `findSubject`, but also finds a removed stack, which has no services but may have left volumes. */
async function findEvenIfRemoved(api: Api, name: string): Promise<StackOrService> {
  try {
    return await findSubject(api, name)
  } catch (error) {
    if (!(error instanceof UnknownName) || name === '') throw error
    const stack = { kind: 'stack', name } as const
    const remains = await tolerating([400, 403], preview(api, stack, false))
    if (remains === undefined) throw error
    return stack
  }
}

/** Plans the removal of a stack or service. Returns undefined if nothing is left of a stack. */
async function preview(
  api: Api,
  { kind, name }: StackOrService,
  volumes: boolean,
): Promise<Removal | undefined> {
  if (kind === 'stack')
    return tolerating(
      [404],
      call(api, 'POST /skep/v1/stacks/{id}/remove/plan', { id: name, query: { volumes } }),
    )
  if (volumes)
    throw new Error(
      `--volumes needs a stack, or a name from the Compose file: remove ${name} first, and then use 'skep volume rm'`,
    )
  // A removal ends the same tasks as a stop, but also deletes their anonymous volumes.
  const [stop, { Spec }] = await Promise.all([
    call(api, 'POST /skep/v1/services/{id}/stop/plan', { id: name }),
    call(api, 'GET /services/{id}', { id: name }),
  ])
  const named = listDataTargets(Spec)
  const effects = stop.effects.map(({ keptData, ...effect }) => ({
    ...effect,
    keptData: keptData.filter((path) => named.includes(path)),
    lostData: keptData.filter((path) => !named.includes(path)),
  }))
  return { effects, changes: [{ kind, name, action: 'remove', changes: [] }], volumes: [], warnings: [] }
}

/** Adjusts a plan that keeps all volumes, for a command that deletes `copies` afterwards and lists them separately. */
function omitCopies(removal: Removal, copies: readonly StackVolume[]): Removal {
  const volumes = removal.volumes
    .filter(({ name }) => !copies.some((copy) => copy.name === name))
    .map((volume) => ({ ...volume, note: volume.note ?? 'no active service of the Compose file has it' }))
  return {
    ...removal,
    volumes,
    effects: (removal.effects ?? []).map((effect) => ({ ...effect, keptData: [] })),
  }
}

function removalText({ changes, effects = [], volumes, warnings }: Removal): string {
  const toRow = (action: string, kind: string, name: string, note = 'only --volumes deletes it') =>
    action === 'remove' ? ['-', kind, name] : ['=', kind, name, `stays: ${note}`]
  const rows = changes.map(({ action, kind, name, note }) => toRow(action, kind, name, note))
  for (const volume of volumes) {
    const { action, name, hostname, sizeBytes, note } = volume
    const size = sizeBytes === undefined ? '' : ` (${formatBytes(sizeBytes)})`
    const row = toRow(action, name.startsWith('/') ? 'path' : 'volume', `${name} on ${hostname}${size}`, note)
    rows.push(action === 'remove' ? [...row, describeLastBackup(volume, formatRelativeTime)] : row)
  }
  return [
    ...formatTable(rows),
    ...formatEffectLines(effects),
    ...warnings.map((text) => `! the list may be incomplete: ${text}`),
  ].join('\n')
}
