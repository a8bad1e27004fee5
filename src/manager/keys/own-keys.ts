import { normalizePem, parseCertificate } from '../../ca/index.js'
import { swarmJobId } from '../../model/backups.js'
import { hostnameOf, type Cluster, type Node, type User } from '../../model/objects.js'
import { argv, inline } from '../../model/shell.js'
import { formatTime } from '../../model/time.js'
import type { View } from '../../store/schema.js'
import {
  acmeSettingsOf,
  isRetired,
  retiredAccounts,
  retiredChains,
} from '../../features/https/manager/plan.js'
import { backupPlans, isRebuilding } from '../../features/backups/manager/plans.js'
import { hasServingProxy, laggingProxies } from '../../features/https/manager/proxy-state.js'
import { nodeArgument } from '../policy/node-argument.js'
import type { Advice } from '../problems/problem.js'
import { sorted, type KeyFinder } from './key-state.js'

/** The keys that Skep has made, and can replace. */

/** Says why Skep cannot replace the root by itself, and what to do instead. Undefined if it can. */
export function rootObstacle({ rootCa, spec }: Cluster): string | undefined {
  const urls = (spec.CAConfig?.ExternalCAs ?? []).map(({ URL = '' }) => URL)
  if (urls.length > 0 || rootCa.keyPem === undefined)
    return `The external CA ${urls.join(', ')} accepts the certificate of a stolen manager. Move to a new root with 'docker swarm ca --rotate', make the CA refuse the old one, and then rotate the keys again.`
  if (parseCertificate(rootCa.certPem).maxPathLength === 0)
    return 'The root CA has the path length 0, so it cannot sign a successor. Move the services to a new swarm.'
  return undefined
}

/** Lists the nodes that have the swarm's state, or are about to get it. */
export function stateHolders(view: View): readonly Node[] {
  return view.nodes
    .list()
    .filter(({ role, spec, witness }) => [role, spec.Role].includes('manager') && !witness)
}

const withReason = (text: string, reason: string | undefined) =>
  reason === undefined ? text : `${text}: ${reason}`

export const rootCa: KeyFinder = ({ view, cluster }) => {
  const obstacle = rootObstacle(cluster)
  if (obstacle !== undefined) return { advice: [{ text: obstacle }] }
  const { certPem, rotation } = cluster.rootCa
  if (rotation === undefined && certPem === cluster.keyRotation?.oldRootPem)
    return { step: 'root', waitsFor: ["its rotation was cancelled: run 'skep keys rotate --restart'"] }
  const wanted = normalizePem(rotation?.certPem ?? certPem)
  const behind = view.nodes
    .list()
    .filter(({ description }) => normalizePem(description?.TLSInfo?.TrustRoot ?? '') !== wanted)
  const down = behind
    .filter(({ status }) => status.state === 'down')
    .map((node) => nodeArgument(view, node))
    .map((name) => `node ${name} is down: start it, or run ${inline(argv('docker node rm --force', name))}`)
  const others =
    behind.length === 0 ? [] : [`${sorted(behind.map(hostnameOf)).join(', ')} must switch to the new root`]
  return { step: 'root', waitsFor: down.length > 0 ? down : others }
}

export const joinTokens: KeyFinder = () => ({
  step: 'root',
  advice: [{ text: 'Remove each node that you have not added yourself.', command: argv('docker node ls') }],
})

export const unlockKey: KeyFinder = ({ cluster }) =>
  cluster.unlockKey === undefined
    ? undefined
    : {
        step: 'swarm',
        advice: [
          {
            text: 'Store the new unlock key. A manager cannot restart without it.',
            command: argv('docker swarm unlock-key'),
          },
        ],
      }

export const dataKeys: KeyFinder = ({ view }) => ({
  step: 'managers',
  names: sorted(stateHolders(view).map(hostnameOf)),
})

export const usersCa: KeyFinder = ({ view, cluster: { accessCa, keyRotation } }) => {
  const users = view.users.list()
  const renewal = ({ id, role, stacks }: User): Advice => ({
    text: `If you know the user ${id}, give it a new credential.`,
    command: argv(
      'skep user add',
      id,
      { '--replace': true, '--role': role },
      ...stacks.map((stack) => ({ '--stack': stack })),
      { '--output': `${id}.dockercontext` },
    ),
  })
  return (
    accessCa && {
      step: 'swarm',
      names: sorted(users.map(({ id }) => id)),
      advice: users.filter(({ expiresAtMs }) => expiresAtMs === keyRotation?.usersEndedAtMs).map(renewal),
    }
  )
}

export const acmeAccount: KeyFinder = ({ view, cluster }) => {
  if (cluster.acmeKeyPem === undefined) return undefined
  const { directory } = acmeSettingsOf(cluster)
  const { acmeAccounts: accounts = [] } = cluster
  const retired = retiredAccounts(cluster)
  const own = accounts.findLast((one) => one.directory === directory && !retired.includes(one))?.url
  const hosts = sorted(view.certificates.list().map(({ id }) => id)).join(', ')
  const hostOf = (url: string) => new URL(url).host
  const refusals = retired.flatMap(({ url, failure }) =>
    failure?.isFinal
      ? `Ask the authority to close the account ${url}. A thief may have changed its key, because ${failure.text}`
      : [],
  )
  const watch = `A thief may have proved control of ${hosts} to an authority, which remembers that for weeks. Search the Certificate Transparency logs for certificates that are not yours.`
  const restrict = ` To stop further ones, add a CAA record with accounturi=${own}`
  return {
    step: 'swarm',
    names: sorted([directory, ...accounts.map((one) => one.directory)].map(hostOf)),
    waitsFor: retired
      .filter(({ failure }) => !failure?.isFinal)
      .map((one) => one.failure?.text ?? `${hostOf(one.directory)} must close the old account`),
    refusals,
    advice: hosts === '' ? [] : [{ text: watch + (own === undefined ? '' : restrict) }],
  }
}

export const siteKeys: KeyFinder = ({ view, cluster, nowMs }) => {
  const settings = acmeSettingsOf(cluster)
  const certificates = view.certificates
    .list()
    .filter(({ issued, order, former }) => issued ?? order ?? former?.[0])
  if (certificates.length === 0) return undefined
  const noProxy = hasServingProxy(view) ? undefined : "no proxy is running: see 'skep status'"
  const served = certificates
    .filter(({ issued }) => issued !== undefined && isRetired(issued, settings) && issued.notAfterMs > nowMs)
    .map(({ id, failure }) => withReason(`${id} needs a new certificate`, noProxy ?? failure?.text))
  const chains = retiredChains(view, nowMs)
  const lag = laggingProxies(view).length > 0 ? "a proxy lacks the new one: see 'skep status'" : undefined
  const unrevoked = chains
    .filter(({ failure }) => !failure?.isFinal)
    .map(({ host, failure }) =>
      withReason(`the old certificate of ${host} must be revoked`, lag ?? failure?.text),
    )
  return {
    step: 'swarm',
    names: sorted(certificates.map(({ id }) => id)),
    waitsFor: sorted([...served, ...unrevoked]),
    refusals: chains.flatMap(({ host, notAfterMs, failure }) =>
      failure?.isFinal
        ? `Ask the authority to revoke the certificate of ${host} that expires at ${formatTime(notAfterMs)}, because ${failure.text}`
        : [],
    ),
  }
}

export const backupKey: KeyFinder = ({ view, cluster: { backupTarget: target } }) => {
  if (target === undefined) return undefined
  const { last, failure, run, isRequested } = view.backups.get(swarmJobId) ?? {}
  const error = run === undefined && !isRequested ? failure?.error : undefined
  const plans = backupPlans(view)
  const pause = isRebuilding(view, plans)
    ? "backups are paused until all data is restored: see 'skep status'"
    : undefined
  const unsaved = plans.filter(({ id, kind }) => kind === 'data' && !view.backups.get(id)?.last)
  const saveAgain = {
    text: `Save ${sorted(unsaved.map(({ id }) => id)).join(', ')} with the new key, or wait for the schedule.`,
    command: argv('skep backup now'),
  }
  return {
    step: 'backups',
    names: [target.url],
    waitsFor:
      last === undefined ? [withReason('the swarm needs a backup with the new key', pause ?? error)] : [],
    advice: [
      {
        text: `Keep the new backup key outside the swarm, with the new URL ${target.url}. A rebuild needs both.`,
      },
      ...(unsaved.length > 0 ? [saveAgain] : []),
      {
        text: `The old key still opens the earlier backups. Delete them when you no longer need them, but keep ${target.url}, which lies among them.`,
      },
    ],
  }
}
