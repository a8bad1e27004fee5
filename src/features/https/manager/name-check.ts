import { isIPv6 } from 'node:net'
import { withAnySignal } from '../../../env/any-signal.js'
import { withDeadline } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import type { Web } from '../../../env/web.js'
import { errorText } from '../../../model/errors.js'
import { challengePath } from '../../../model/sites.js'

const timeoutMs = 3000
const maxAddresses = 32
/** The errors of a connection to an IPv6 address on a host without IPv6. */
const noIpv6 = /ENETUNREACH|EADDRNOTAVAIL|EAFNOSUPPORT/

/**
 * Fetches a challenge of its own through every address of a name, as the certificate authority may.
 * @returns why the authority's validation could fail, or undefined if each address leads to a proxy of this swarm.
 */
export async function nameProblem(
  { env, web }: { readonly env: Env; readonly web: Web },
  host: string,
  thumbprint: string,
  signal: AbortSignal,
): Promise<string | undefined> {
  const addresses = await web.addressesOf(host).catch((error: unknown) => errorText(error))
  if (typeof addresses === 'string') return `its DNS look-up fails: ${addresses}`
  if (addresses.length === 0) return 'it has no A or AAAA record'
  const token = env.randomBytes(16).toString('base64url')

  async function problemAt(address: string, until: AbortSignal): Promise<string | undefined> {
    const [type, server] = isIPv6(address) ? ['AAAA', `[${address}]`] : ['A', address]
    const request = {
      method: 'GET',
      url: `http://${server}${challengePath}${token}`,
      headers: { Host: host },
    }
    try {
      const { status, body } = await web.request(request, until)
      if (status === 200 && body === `${token}.${thumbprint}`) return undefined
      return `its ${type} record ${address} leads to another server, which answers with status ${status}`
    } catch (error) {
      const isUntestable = type === 'AAAA' && noIpv6.test(errorText(error)) && hasIpv4
      return isUntestable ? undefined : `its ${type} record ${address} does not answer on port 80`
    }
  }

  const hasIpv4 = !addresses.every(isIPv6)
  const chosen = addresses.toSorted().slice(0, maxAddresses)
  const problems = await withDeadline(env, timeoutMs, (late) =>
    withAnySignal([signal, late], (until) => Promise.all(chosen.map((address) => problemAt(address, until)))),
  )
  return problems.find((problem) => problem !== undefined)
}
