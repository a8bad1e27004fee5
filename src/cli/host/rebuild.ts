// The steps of `skep host add --restore`. Each reads from the swarm what is left to do, so a second run continues.
import { isIP } from 'node:net'
import { createContext, hasContext, readContextHosts } from '../../client/contexts.js'
import type { DaemonClient } from '../../client/daemon-client.js'
import { infoShape } from '../../client/responses.js'
import { withoutBrackets } from '../../client/ssh.js'
import { systemWeb, type Web } from '../../env/web.js'
import { defaultResticImage } from '../../model/backups/backups.js'
import { errorText, hasCode } from '../../model/errors.js'
import type { BackupTarget } from '../../model/objects.js'
import { call } from '../../routes/call.js'
import { statusText } from '../status/text.js'
import { table } from '../table.js'
import { followMove } from '../volume/move.js'
import { followRecoveries } from '../volume/recovery.js'
import { restoreLostData } from '../volume/restore-lost.js'
import { pinImage } from '../deploy/pin-image.js'
import { fetchNodeId, saveContext } from './context.js'
import type { HostInventory } from './facts.js'
import type { SshHost } from './ssh-host.js'
import { survivorsAmong } from './survivors.js'
import { awaitNode, awaitNoLack, examineSwarm, sshLabel, updateNode } from './swarm.js'

export type TargetAccess = Pick<BackupTarget, 'url' | 'key' | 'credentials'>

/** Makes the host the only manager of the swarm in the backups. */
export async function restoreSwarm({ api }: SshHost, source: TargetAccess, ip: string): Promise<void> {
  const state = async () => (await api.read(infoShape, 'GET', '/info')).Swarm?.LocalNodeState
  const { url, credentials, key: backupKey } = source
  const target = { url, credentials, backupKey, image: await pinImage(api, defaultResticImage) }
  try {
    const json = { ...target, advertiseAddr: ip, listenAddr: ip.includes(':') ? '[::]' : '0.0.0.0' }
    const { createdAt } = await call(api, 'POST /skep/v1/backups/restore-swarm', { json })
    console.log(`The swarm is back as of ${createdAt}.`)
  } catch (error) {
    // The request of an interrupted run was under way, or skepd has stopped in the middle of it.
    if (!hasCode(error, 'Unavailable') || (await state()) === 'inactive') throw error
    await call(api, 'POST /swarm/unlock', { json: { UnlockKey: backupKey } }).catch(
      async (refusal: unknown) => {
        if ((await state()) === 'locked') throw refusal
      },
    )
    await call(api, 'POST /skep/v1/backups/target', { json: target })
  }
}

/**
 * Removes the lost nodes, and makes the context lead to the restored manager.
 * @throws {Error} before any change, if an old host still runs or the context belongs to another swarm.
 */
export async function replaceLostNodes(
  { api, destination }: SshHost,
  context: { readonly name: string; readonly url: string },
): Promise<void> {
  const [nodeId, { ID: swarmId }] = [await fetchNodeId(api), await call(api, 'GET /swarm')]
  const isKnown = hasContext(context.name, process.env)
  if (isKnown && readContextHosts(context.name, process.env).swarm?.id !== swarmId)
    throw new Error(
      `the context "${context.name}" was not made for this swarm. Run this command again with a new name in --context`,
    )
  await awaitNode(api, nodeId)
  // Workers return by themselves if the manager has its old address.
  await awaitNoLack(async () => {
    const open = (await call(api, 'GET /nodes')).find(
      ({ Status }) => !['ready', 'down'].includes(Status.State),
    )
    return open && `${open.Description.Hostname} is neither ready nor down`
  })
  const { nodes } = await examineSwarm(api)
  const lost = nodes.filter(({ isUp }) => !isUp)
  const survivors = await survivorsAmong([...nodes.filter(({ id }) => id === nodeId), ...lost], api)
  if (survivors.length > 0)
    throw new Error(
      `the old swarm still runs on ${survivors.join(', ')}, where its data may be newer than the backups. Shut that down, and run this command again. To keep that data, see "If an old host still runs" in docs/backups.md`,
    )
  for (const { id, hostname } of lost) {
    await call(api, 'DELETE /nodes/{id}', { id, query: { force: true } })
    console.log(`Removed the lost node ${hostname}.`)
  }
  await updateNode(api, nodeId, (spec) => ({ ...spec, Labels: { ...spec.Labels, [sshLabel]: destination } }))
  if (!isKnown) createContext(context.name, context.url, process.env)
  saveContext({ ...context, nodeId, swarmId }, [])
}

/** Restores the lost data, waits for the applications, and takes the backups over. @returns whether all has worked. */
export async function restoreApplications(api: DaemonClient): Promise<boolean> {
  const { isComplete } = await restoreLostData(api, async (names, replica) =>
    followMove(
      api,
      await call(api, 'POST /skep/v1/backups/restore-volumes', { json: { volumes: names, replica } }),
      'text',
    ),
  )
  const { backups } = await call(api, 'GET /skep/v1/backups')
  if (backups.some(({ lost, saved }) => lost.some((name) => saved.includes(name)))) {
    console.error(
      '! The swarm makes no backups until it has that data. Remove the cause, and run this command again',
    )
    return false
  }
  const moveIds = backups.flatMap(({ lastRestore: move }) =>
    move?.state === 'done' && ['starting', 'deferred'].includes(move.recovery?.step ?? '') ? move.id : [],
  )
  const works = (await followRecoveries(api, moveIds, 'text')) === 0
  // One broken application must not leave the others without backups.
  await call(api, 'POST /skep/v1/backups/take-over')
  console.log('This swarm makes the backups from now on.')
  return works && (await followRecoveries(api, moveIds, 'json')) === 0 && isComplete
}

/**
 * Prints the status, and what only the user can do.
 * @param waits whether the services that still start can be expected to come up.
 * @returns whether the swarm has converged.
 */
export async function reportRebuild(
  api: DaemonClient,
  hosts: readonly HostInventory[],
  waits: boolean,
): Promise<boolean> {
  const readStatus = () => call(api, 'GET /skep/v1/status')
  await warnOfRevivedUsers(api)
  if ((await call(api, 'GET /swarm')).Spec.EncryptionConfig?.AutoLockManagers === true)
    console.error(
      "! The swarm has autolock. Note the output of 'docker swarm unlock-key' before this host restarts",
    )
  const urls = (await readStatus()).services.flatMap(({ sites = [] }) => sites.map(({ url }) => url))
  console.log(`\n${await describeDnsChanges(systemWeb, urls, hosts.map(getPublicIp))}\n`)
  if (waits)
    await awaitNoLack(async () => {
      const busy = (await readStatus()).services.find(
        ({ state }) => state === 'pending' || state === 'updating',
      )
      return busy && `${busy.serviceName} does not run yet: ${busy.reason}`
    })
  const status = await readStatus()
  console.log(statusText(status, false))
  return status.converged
}

export async function warnOfRevivedUsers(api: DaemonClient): Promise<void> {
  const names = (await call(api, 'GET /skep/v1/users')).users.map(({ name }) => name).join(', ')
  if (names !== '')
    console.error(
      `! The backup has these users: ${names}. Run 'skep user rm' for those that you have removed since`,
    )
}

/** Returns a host's public address. Prefers the one that the user typed, because the host may be behind NAT. */
function getPublicIp({ destination, sshAddress }: HostInventory): string {
  const typed = withoutBrackets(new URL(`ssh://${destination}`).hostname)
  return isIP(typed) === 0 ? sshAddress : typed
}

/** Says which names of the sites do not lead only to these addresses. Returns an empty text without sites. */
export async function describeDnsChanges(
  web: Pick<Web, 'resolveAddresses'>,
  siteUrls: readonly string[],
  ips: readonly string[],
): Promise<string> {
  const names = [...new Set(siteUrls.map((url) => new URL(url).hostname))].toSorted()
  const wrong = await Promise.all(
    names.map((name) =>
      web.resolveAddresses(name).then(
        (found) =>
          found.length > 0 && found.every((ip) => ips.includes(ip))
            ? []
            : [[name, found.join(', ') || 'no record']],
        (error: unknown) => [[name, `unknown (${errorText(error)})`]],
      ),
    ),
  )
  const rows = wrong.flat().map((row) => [...row, ips.join(', ')])
  if (rows.length === 0) return names.length === 0 ? '' : 'The DNS records of all sites already lead here.'
  return [
    'Change these DNS records, or the CDN or load balancer that they lead to:',
    ...table([['NAME', 'NOW', 'NEW'], ...rows]),
  ].join('\n')
}
