import { Command } from 'commander'
import { DaemonClient, DaemonError, filtersQuery, tolerating } from '../../client/daemon-client.js'
import { containersShape } from '../../client/responses.js'
import { serviceNameOf } from '../../compose/stack/adapt/swarm-names.js'
import { sleep } from '../../env/env.js'
import { silentLog } from '../../env/log.js'
import { systemEnv } from '../../env/system.js'
import { dataTargets } from '../../model/service-data.js'
import { argv, inline } from '../../model/shell.js'
import { stackLabel } from '../../model/stack.js'
import { byteText } from '../../model/units.js'
import { call, type Api } from '../../routes/call.js'
import type { AnswerOf } from '../../routes/schema/index.js'
import { confirm } from '../ask.js'
import { hostOption } from '../flags.js'
import { findSubject, findSubjects, loadHere, type StackOrService } from '../names/index.js'
import { UnknownName } from '../names/resolve.js'
import { table } from '../table.js'
import { effectLines } from '../deploy/text.js'
import { dependentsFirst } from './order.js'
import { withoutOrphans } from './orphans.js'

type Removal = AnswerOf<'DELETE /skep/v1/stacks/{id}'>

const cleanup = { waitMs: 30_000, pollMs: 200 }

export const downCommand = new Command('down')
  .summary('Remove a stack or services, and perhaps the data')
  .description(
    `Lists what goes, asks, and removes it. A stack loses its services, networks, secrets, configs and history. External
volumes, paths of the hosts and backups always stay. Without a name, takes this folder's Compose project.`,
  )
  .argument('[SERVICE|STACK...]')
  .option(
    '-v, --volumes',
    "Also delete the stack's volumes on all nodes, even if it was removed earlier",
    false,
  )
  .option('--dry-run', 'Only list what would be removed', false)
  .option('-y, --yes', 'Do not ask', false)
  .addOption(hostOption())
  .action(async (names, { volumes, dryRun, yes, host }) => {
    const api = new DaemonClient(host)
    const subjects =
      names.length === 0
        ? await withoutOrphans(api, 'skep down')
        : await findSubjects(api, names, findEvenIfRemoved)
    const toRemove: (StackOrService & { readonly removal: Removal })[] = []
    for (const subject of subjects) {
      const removal = await preview(api, subject, volumes)
      if (volumes && removal && names.length === 0) mustSpareUndeclared(subject.name, removal)
      if (removal !== undefined) console.log(removalText(removal))
      if (removal && [...removal.changes, ...removal.volumes].some(({ action }) => action === 'remove'))
        toRemove.push({ ...subject, removal })
      else console.log(`Stack ${subject.name} has nothing to remove.`)
    }
    if (dryRun || toRemove.length === 0) return
    const list = toRemove.map(({ kind, name }) => `${kind} ${name}`).join(', ')
    if (!yes) await confirm(`Remove ${list}${volumes ? ', and delete these volumes forever' : ''}?`)
    for (const { kind, name: id, removal } of await dependentsFirst(api, toRemove)) {
      console.log(`Waiting for the containers of ${id} to stop.`)
      await stopFirst(api, { kind, name: id })
      if (kind === 'service') await call(api, 'DELETE /services/{id}', { id })
      else await removeStack(api, id, volumes, removal)
      await awaitCleanup(api, { kind, name: id })
      console.log(`Removed ${kind} ${id}.`)
    }
  })

/** Compose deletes only the volumes that it has loaded, so people protect a database with its own file or profile. */
function mustSpareUndeclared(stack: string, { volumes }: Removal): void {
  const model = loadHere()?.model
  const isActive = (volume: string) =>
    Object.values(model?.volumes ?? {}).some(({ name }) => name === volume) ||
    // An anonymous volume is named after its service and replica.
    (/-[\da-f]{6}\.\w+$/.test(volume) &&
      Object.keys(model?.services ?? {}).some((key) => volume.startsWith(`${serviceNameOf(stack, key)}_`)))
  const spared = volumes.find(({ action, name }) => action === 'remove' && !isActive(name))
  const reason = model
    ? 'belongs to no active service of the Compose file'
    : 'may not belong to the Compose file, which does not load'
  if (spared !== undefined)
    throw new Error(
      `volume ${spared.name} ${reason}. To keep it, run 'skep down', and delete the others with 'skep volume rm'. To delete it too, run ${inline(argv('skep down --volumes', stack))}`,
    )
}

async function removeStack(api: Api, id: string, volumes: boolean, listed: Removal): Promise<void> {
  const { basis } = listed
  const done = await call(api, 'DELETE /skep/v1/stacks/{id}', {
    id,
    query: { volumes, wait: true, ...(basis && { basis }) },
  })
  for (const { action, name, nodeId, hostname, note } of done.volumes)
    if (
      action === 'leave' &&
      !listed.volumes.some((one) => one.action === action && one.name === name && one.nodeId === nodeId)
    )
      console.error(`! ${name} on ${hostname} stays: ${note}`)
}

/** Lets a worker finish while its database still runs, as Compose does. A removal alone ends all tasks at once. */
async function stopFirst(api: Api, { kind, name: id }: StackOrService): Promise<void> {
  try {
    await tolerating([404], call(api, `POST /skep/v1/${kind}s/{id}/stop`, { id, query: { wait: true } }))
  } catch (error) {
    // A manager with a full disk accepts only removals.
    if (!(error instanceof DaemonError)) throw error
    console.error(`! cannot stop ${id} before its removal: ${error.message}`)
  }
}

/** Waits until the daemon's own engine has deleted the stopped containers, which would block a `docker volume rm`. */
async function awaitCleanup(api: DaemonClient, { kind, name }: StackOrService): Promise<void> {
  const serviceLabel = 'com.docker.swarm.service.name'
  const label = [serviceLabel, `${kind === 'stack' ? stackLabel : serviceLabel}=${name}`]
  const path = `/containers/json?all=1&${filtersQuery({ label })}`
  const signal = AbortSignal.timeout(cleanup.waitMs)
  try {
    // A deployer may not use the engine, and the audit log would show the attempt.
    if ((await call(api, 'GET /skep/v1/whoami')).role !== 'admin') return
    while ((await api.read(containersShape, 'GET', path, { signal })).length > 0)
      await sleep(systemEnv(silentLog), cleanup.pollMs, signal)
  } catch (error) {
    if (!signal.aborted && !(error instanceof DaemonError)) throw error
    console.error(`! the engine may still have stopped containers of ${name}: see 'docker ps --all'`)
  }
}

/** A removed stack has no services to find it by, but may have left volumes. */
async function findEvenIfRemoved(api: Api, name: string): Promise<StackOrService> {
  try {
    return await findSubject(api, name)
  } catch (error) {
    const stack = { kind: 'stack', name } as const
    if (
      error instanceof UnknownName &&
      name !== '' &&
      (await tolerating([400, 403], preview(api, stack, false)))
    )
      return stack
    throw error
  }
}

/** Returns undefined if nothing is left of a stack. */
async function preview(
  api: Api,
  { kind, name }: StackOrService,
  volumes: boolean,
): Promise<Removal | undefined> {
  if (kind === 'stack')
    return tolerating(
      [404],
      call(api, 'DELETE /skep/v1/stacks/{id}', { id: name, query: { volumes, dryRun: true } }),
    )
  if (volumes)
    throw new Error(
      `--volumes needs a whole stack, and ${name} is a service: remove it first, and then use 'skep volume rm'`,
    )
  // A removal ends the same tasks as a stop, but also deletes their anonymous volumes.
  const stop = await call(api, 'POST /skep/v1/services/{id}/stop', { id: name, query: { dryRun: true } })
  const named = dataTargets((await call(api, 'GET /services/{id}', { id: name })).Spec)
  const effects = (stop.effects ?? []).map(({ keptData, ...effect }) => ({
    ...effect,
    keptData: keptData.filter((path) => named.includes(path)),
    lostData: keptData.filter((path) => !named.includes(path)),
  }))
  return { effects, changes: [{ kind, name, action: 'remove', changes: [] }], volumes: [], warnings: [] }
}

function removalText({ changes, effects = [], volumes, warnings }: Removal): string {
  const data = volumes.map((one) => ({
    ...one,
    kind: one.name.startsWith('/') ? 'path' : 'volume',
    name: `${one.name} on ${one.hostname}${one.sizeBytes === undefined ? '' : ` (${byteText(one.sizeBytes)})`}`,
  }))
  const rows = [...changes, ...data].map(({ action, kind, name, note = 'only --volumes deletes it' }) =>
    action === 'remove' ? ['-', kind, name] : ['=', kind, name, `stays: ${note}`],
  )
  return [
    ...table(rows),
    ...effectLines(effects),
    ...warnings.map((text) => `! the list may be incomplete: ${text}`),
  ].join('\n')
}
