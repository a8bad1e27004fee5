// The HTTPS feature's share of `skep keys rotate`, which assumes that the old keys were stolen. The rotation replaces
// the ACME account key. The leader then closes the old accounts, and replaces and revokes their certificates.

import { generateKey, privateKeyPem } from '../../../ca/keys.js'
import type { Env } from '../../../env/env.js'
import { sorted, withReason, type KeyFinder, type KeyPart } from '../../../manager/keys/key-state.js'
import { requireCluster } from '../../../model/cluster/cluster-of.js'
import type { Cluster } from '../../../model/objects.js'
import { formatTime } from '../../../model/text/time.js'
import type { Patch } from '../../../store/action.js'
import { getAcmeSettings, isRetired, listRetiredAccounts, listRetiredChains } from './plan.js'
import { hasServingProxy, listLaggingProxies } from './proxy-state.js'

/**
 * Describes the ACME account for the rotation's report: which old accounts are still open, and what the user must do.
 */
const findAcmeAccount: KeyFinder = ({ view, cluster }) => {
  if (cluster.acmeKeyPem === undefined) return undefined
  const { directory } = getAcmeSettings(cluster)
  const { acmeAccounts: accounts = [] } = cluster
  const retired = listRetiredAccounts(cluster)
  const own = accounts.findLast(
    (account) => account.directory === directory && !retired.includes(account),
  )?.url
  const hosts = sorted(view.certificates.list().map(({ id }) => id)).join(', ')
  const getHost = (url: string) => new URL(url).host
  const refusals = retired.flatMap(({ url, failure }) =>
    failure?.isFinal
      ? `Ask the authority to close the account ${url}. A thief may have changed its key, because ${failure.text}`
      : [],
  )
  const watch = `A thief may have proved control of ${hosts} to an authority, which remembers that for weeks. Search the Certificate Transparency logs for certificates that are not yours.`
  const restrict = ` To stop further ones, add a CAA record with accounturi=${own}`
  return {
    step: 'swarm',
    names: sorted([directory, ...accounts.map((account) => account.directory)].map(getHost)),
    waitsFor: retired
      .filter(({ failure }) => !failure?.isFinal)
      .map((account) => account.failure?.text ?? `${getHost(account.directory)} must close the old account`),
    refusals,
    remedies: hosts === '' ? [] : [{ text: watch + (own === undefined ? '' : restrict) }],
  }
}

/** Describes the sites' certificates for the rotation's report: which ones are not yet replaced or revoked. */
const findSiteKeys: KeyFinder = ({ view, cluster, nowMs }) => {
  const settings = getAcmeSettings(cluster)
  const certificates = view.certificates
    .list()
    .filter(({ issued, order, former }) => issued ?? order ?? former?.[0])
  if (certificates.length === 0) return undefined
  const noProxy = hasServingProxy(view) ? undefined : "no proxy is running: see 'skep status'"
  const served = certificates
    .filter(({ issued }) => issued !== undefined && isRetired(issued, settings) && issued.notAfterMs > nowMs)
    .map(({ id, failure }) => withReason(`${id} needs a new certificate`, noProxy ?? failure?.text))
  const chains = listRetiredChains(view, nowMs)
  const lag = listLaggingProxies(view).length > 0 ? "a proxy lacks the new one: see 'skep status'" : undefined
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

/** Replaces the ACME account key, and keeps the old one in `acmeAccounts`, so that its accounts can be closed. */
function newAccountKey(env: Env, cluster: Cluster): Patch<Cluster> {
  const { acmeKeyPem: keyPem, acmeAccounts: known = [] } = cluster
  if (keyPem === undefined) return {}
  const { directory } = getAcmeSettings(cluster)
  const isKnown = known.some((account) => account.keyPem === keyPem && account.directory === directory)
  return {
    acmeKeyPem: privateKeyPem(generateKey(env)),
    acmeAccounts: isKnown ? known : [...known, { directory, keyPem }],
  }
}

export const siteKeyPart: KeyPart = {
  keys: { 'ACME account': findAcmeAccount, "sites' keys": findSiteKeys },
  replaceKeys(env, tx, { step }) {
    const cluster = requireCluster(tx)
    if (step === 'swarm') tx.update('clusters', cluster.id, newAccountKey(env, cluster))
  },
}
