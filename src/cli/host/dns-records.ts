import type { Web } from '../../env/web.js'
import { errorText } from '../../model/errors.js'
import { table } from '../table.js'

/** Says which names of the sites do not lead only to these addresses. Returns an empty text without sites. */
export async function dnsAdvice(
  web: Pick<Web, 'addressesOf'>,
  siteUrls: readonly string[],
  ips: readonly string[],
): Promise<string> {
  const names = [...new Set(siteUrls.map((url) => new URL(url).hostname))].toSorted()
  const wrong = await Promise.all(
    names.map((name) =>
      web.addressesOf(name).then(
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
