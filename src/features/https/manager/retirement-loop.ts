import { isFinalRefusal, withAcmeSession } from './acme.js'
import { sleep, type Env } from '../../../env/env.js'
import type { Web } from '../../../env/web.js'
import { requireCluster } from '../../../model/cluster/cluster-of.js'
import { errorText, SwarmError } from '../../../model/errors.js'
import type { AcmeAccount, RetirementFailure } from '../../../model/objects.js'
import type { Store } from '../../../store/store.js'
import type { LoopFactory } from '../../../manager/loop/loop.js'
import { listLaggingProxies } from './proxy-state.js'
import { failureText, listRetiredAccounts, listRetiredChains } from './plan.js'

const backoff = { firstMs: 2000, maxMs: 60_000 }
/** The wait for proxies to load new certificates. It is long enough for a node to report a proxy that has not. */
const loadMs = 7000
/** How long the leader keeps an account that it cannot close. Let's Encrypt reuses a validation for at most this time. */
const giveUpMs = 30 * 24 * 3600_000

interface Context {
  readonly env: Env
  readonly store: Store
  readonly web: Web
  readonly signal: AbortSignal
}

/** Each job resolves with true if nothing is left to retry. */
const jobs = { accounts: closeAccounts, certificates: revokeCertificates }

/**
 * Control loop that cleans up after `skep keys rotate`: it closes the ACME accounts of the replaced keys, and revokes
 * their certificates.
 */
export function createRetirementLoop(web: Web): LoopFactory {
  return ({ env, store, newQueue }) => {
    const queue = newQueue(backoff)
    const addAll = () => Object.keys(jobs).forEach((name) => queue.add(name))
    addAll()
    return {
      name: 'retirement',
      onChange({ table, before, after }) {
        // React only to new keys and accounts. The loop stores its failures in the same objects, and these writes must
        // not cut its backoff short.
        const isNews =
          (table === 'clusters' &&
            (before?.acmeKeyPem !== after?.acmeKeyPem ||
              before?.acmeAccounts?.length !== after?.acmeAccounts?.length)) ||
          (table === 'certificates' && before?.issued?.keyPem !== after?.issued?.keyPem)
        if (isNews) addAll()
      },
      tick() {
        for (const [name, job] of Object.entries(jobs))
          if (queue.delete(name) && !queue.isRunning(name))
            queue.run(name, async (signal) => {
              if (!(await job({ env, store, web, signal }))) throw new SwarmError('Unavailable', 'not done')
            })
      },
    }
  }
}

async function closeAccounts(context: Context): Promise<boolean> {
  const { env, store } = context
  for (const account of listRetiredAccounts(requireCluster(store.view))) {
    const { failure: last, url, directory, keyPem } = account
    const isOver = last !== undefined && env.nowMs() - last.sinceMs > giveUpMs
    if (last?.isFinal && !isOver) continue
    const failure = isOver ? undefined : await attempt(context, account, close(context, account))
    if (last !== undefined && failure?.text === last.text) continue
    await store.update((tx) => {
      const { id, acmeAccounts: all = [] } = requireCluster(tx)
      const isOther = (account: AcmeAccount) =>
        account.keyPem !== keyPem || account.directory !== directory || account.url !== url
      const acmeAccounts = all.flatMap((account) =>
        isOther(account) ? account : failure ? { ...account, failure } : [],
      )
      tx.update('clusters', id, { acmeAccounts })
    })
  }
  return listRetiredAccounts(requireCluster(store.view)).every(({ failure }) => failure?.isFinal)
}

/** Deactivates an ACME account. Changing its key would not be enough, because an attacker may have open orders. */
async function close(context: Context, { url, ...signer }: AcmeAccount): Promise<void> {
  // Close the key's current account, which the login creates if there is none. After that, the key cannot open another.
  await withAcmeSession(context, signer, async (acme) => acme.deactivate(await acme.logIn(undefined))).catch(
    (error: unknown) => {
      if (!isFinalRefusal(error)) throw error
    },
  )
  // The authority refuses this if an attacker has given the account another key.
  if (url !== undefined) await withAcmeSession(context, signer, (acme) => acme.deactivate(url))
}

async function revokeCertificates(context: Context): Promise<boolean> {
  const { env, store, signal } = context
  const due = () => listRetiredChains(store.view, env.nowMs()).filter(({ failure }) => !failure?.isFinal)
  const chains = due()
  if (chains.length === 0) return true
  // A client may refuse a revoked certificate, so all proxies must have its replacement first.
  await sleep(env, loadMs, signal)
  if (listLaggingProxies(store.view).length > 0) return false
  for (const { host, ...chain } of chains) {
    const failure = await attempt(
      context,
      chain,
      withAcmeSession(context, chain, (acme) => acme.revoke(chain.chainPem)),
    )
    if (chain.failure !== undefined && failure?.text === chain.failure.text) continue
    await store.update((tx) => {
      const former = tx.certificates
        .get(host)
        ?.former?.flatMap((former) =>
          former.keyPem !== chain.keyPem ? former : failure ? { ...former, failure } : [],
        )
      if (former !== undefined) tx.update('certificates', host, { former })
    })
  }
  return due().length === 0
}

/** @returns why the request has failed, or undefined if it has succeeded. */
async function attempt(
  { env, signal }: Context,
  { directory, failure: last }: Pick<AcmeAccount, 'directory' | 'failure'>,
  request: Promise<void>,
): Promise<RetirementFailure | undefined> {
  try {
    await request
    return undefined
  } catch (error) {
    signal.throwIfAborted()
    const isFinal = isFinalRefusal(error)
    const text = failureText(
      `${new URL(directory).host} ${isFinal ? 'refuses' : 'fails'}: ${errorText(error)}`,
    )
    if (text !== last?.text)
      env.log.warn({ err: text }, 'could not close an old account, or revoke its certificate')
    return { text, isFinal, sinceMs: last?.sinceMs ?? env.nowMs() }
  }
}
