// The steps of `skep host add --restore`, which rebuilds a lost swarm on new hosts from its backups. Each step reads
// from the swarm what is left to do, so a second run continues where the first one stopped.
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
import { formatStatus } from '../status/text.js'
import { formatTable } from '../table.js'
import { followRecoveries } from '../volume/recovery.js'
import { followLostRestore } from '../volume/restore-lost.js'
import { sshLabel } from '../../model/nodes/ssh-destination.js'
import { pinImage } from '../deploy/pin-image.js'
import { fetchNodeId, saveContext } from './context.js'
import type { HostInventory } from './facts.js'
import type { SshHost } from './ssh-host.js'
import { findSurvivors } from './survivors.js'
import { awaitNode, pollUntilReady, examineSwarm, updateNode } from './swarm.js'

export type TargetAccess = Pick<BackupTarget, 'url' | 'key' | 'credentials'>

/** Makes the host the only manager of the swarm in the backups. */
export async function restoreSwarm({ api }: SshHost, source: TargetAccess, ip: string): Promise<void> {
  const readNodeState = async () => {
    const info = await api.read(infoShape, 'GET', '/info')
    return info.Swarm?.LocalNodeState
  }
  const { url, credentials, key: backupKey } = source
  const target = { url, credentials, backupKey, image: await pinImage(api, defaultResticImage) }
  try {
    const json = { ...target, advertiseAddr: ip, listenAddr: ip.includes(':') ? '[::]' : '0.0.0.0' }
    const { createdAt } = await call(api, 'POST /skep/v1/backups/restore-swarm', { json })
    console.log(`The swarm is back as of ${createdAt}.`)
  } catch (error) {
    // The host may be in a swarm already, because an interrupted run has begun the restore. Finish that one.
    if (!hasCode(error, 'Unavailable') || (await readNodeState()) === 'inactive') throw error
    try {
      await call(api, 'POST /swarm/unlock', { json: { UnlockKey: backupKey } })
    } catch (refusal) {
      if ((await readNodeState()) === 'locked') throw refusal
    }
    await call(api, 'POST /skep/v1/backups/target', { json: target })
  }
}

/**
 * Removes the lost nodes, and points the Docker context at the restored manager.
 * @throws {Error} before any change, if an old host still runs or the context belongs to another swarm.
 */
export async function replaceLostNodes(
  { api, destination }: SshHost,
  context: { readonly name: string; readonly url: string },
): Promise<void> {
  const nodeId = await fetchNodeId(api)
  const { ID: swarmId } = await call(api, 'GET /swarm')
  const isKnown = hasContext(context.name, process.env)
  if (isKnown && readContextHosts(context.name, process.env).swarm?.id !== swarmId)
    throw new Error(
      `the context "${context.name}" was not made for this swarm. Run this command again with a new name in --context`,
    )
  await awaitNode(api, nodeId)
  // Wait until each node is either ready or down, because surviving workers reconnect by themselves if the manager has
  // its old address.
  await pollUntilReady(async () => {
    const nodes = await call(api, 'GET /nodes')
    const undecided = nodes.find(({ Status }) => !['ready', 'down'].includes(Status.State))
    return undecided && `${undecided.Description.Hostname} is neither ready nor down`
  })
  const { nodes } = await examineSwarm(api)
  const lost = nodes.filter(({ isUp }) => !isUp)
  const survivors = await findSurvivors([...nodes.filter(({ id }) => id === nodeId), ...lost], api)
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
  await saveContext({ ...context, nodeId, swarmId }, api)
}

/**
 * Restores the lost data, waits for the applications, and lets this swarm write new backups to the target, which was
 * read-only until now. @returns whether all has worked.
 */
export async function restoreApplications(api: DaemonClient): Promise<boolean> {
  const { operationId } = await call(api, 'POST /skep/v1/backups/restore-lost', { json: {} })
  const { operation } = await followLostRestore(api, operationId)
  const { backups } = await call(api, 'GET /skep/v1/backups')
  if (backups.some(({ lost, saved }) => lost.some((name) => saved.includes(name)))) {
    console.error(
      '! The swarm makes no backups until it has that data. Remove the cause, and run this command again',
    )
    return false
  }

  const moveIds: string[] = []
  for (const { lastRestore: move } of backups) {
    const step = move?.recovery?.step
    if (move?.state === 'done' && (step === 'starting' || step === 'deferred')) moveIds.push(move.id)
  }
  const works = (await followRecoveries(api, moveIds)) === 0
  // Resume the backups even if an application has not recovered, so that the others are not left without backups.
  await call(api, 'POST /skep/v1/backups/take-over')
  console.log('This swarm makes the backups from now on.')
  return (
    works &&
    (await followRecoveries(api, moveIds, { namesRestarts: false })) === 0 &&
    operation.state === 'done'
  )
}

/**
 * Prints the swarm's status, and the steps that are left to the user, such as changes of DNS records.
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
  const swarm = await call(api, 'GET /swarm')
  if (swarm.Spec.EncryptionConfig?.AutoLockManagers === true)
    console.error(
      "! The swarm has autolock. Note the output of 'docker swarm unlock-key' before this host restarts",
    )

  const { services } = await readStatus()
  const urls = services.flatMap(({ sites = [] }) => sites.map(({ url }) => url))
  const dnsChanges = await describeDnsChanges(systemWeb, urls, hosts.map(getPublicIp))
  console.log(`\n${dnsChanges}\n`)

  if (waits)
    await pollUntilReady(async () => {
      const current = await readStatus()
      const busy = current.services.find(({ state }) => state === 'pending' || state === 'updating')
      return busy && `${busy.serviceName} does not run yet: ${busy.reason}`
    })
  const status = await readStatus()
  console.log(formatStatus(status, false))
  return status.converged
}

/**
 * Warns that the restore has brought back all users in the backup, including any that were removed after it was made.
 */
export async function warnOfRevivedUsers(api: DaemonClient): Promise<void> {
  const { users } = await call(api, 'GET /skep/v1/users')
  const names = users.map(({ name }) => name).join(', ')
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

/** Lists the sites' host names that do not resolve to `ips` alone. Returns an empty string if there are no sites. */
export async function describeDnsChanges(
  web: Pick<Web, 'resolveAddresses'>,
  siteUrls: readonly string[],
  ips: readonly string[],
): Promise<string> {
  const names = [...new Set(siteUrls.map((url) => new URL(url).hostname))].toSorted()
  if (names.length === 0) return ''

  /** Returns a table row, or undefined if the name's records are right. */
  async function checkName(name: string): Promise<string[] | undefined> {
    try {
      const addresses = await web.resolveAddresses(name)
      if (addresses.length > 0 && addresses.every((ip) => ips.includes(ip))) return undefined
      return [name, addresses.join(', ') || 'no record', ips.join(', ')]
    } catch (error) {
      return [name, `unknown (${errorText(error)})`, ips.join(', ')]
    }
  }
  const results = await Promise.all(names.map(checkName))
  const rows = results.filter((row) => row !== undefined)
  if (rows.length === 0) return 'The DNS records of all sites already lead here.'
  return [
    'Change these DNS records, or the CDN or load balancer that they lead to:',
    ...formatTable([['NAME', 'NOW', 'NEW'], ...rows]),
  ].join('\n')
}
