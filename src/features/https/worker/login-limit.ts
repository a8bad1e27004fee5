// Builds a rate limit for sites with basic auth, so that one client cannot keep the proxy busy with bcrypt. Does no
// I/O.
import { createHash } from 'node:crypto'
import { matcher } from './traefik-rules.js'

/**
 * The bcrypt rounds that one client may cause: about half a core. Sequential requests are then delayed, but not
 * refused.
 */
const roundsPerSecond = 2 ** 13
const burstSeconds = 4

/**
 * Returns the rate limit for a site's logins. Traefik cannot limit only wrong passwords, so it limits all requests
 * without `cookie`, which a correct password sets. The cookie does not authenticate.
 * @param users lines of the form `USER:HASH`.
 * @returns undefined if no hash is bcrypt, because the others cost less than the request itself.
 */
export function loginLimit(users: readonly string[] = []) {
  const costs = users.flatMap((line) => /:\$2.\$(\d+)/.exec(line)?.[1] ?? []).map(Number)
  if (costs.length === 0) return undefined
  const average = roundsPerSecond / 2 ** Math.max(...costs)
  // The salts in the hashes make the cookie's name unguessable, and all proxies derive the same name.
  const name = `skep-${createHash('sha256').update(users.join()).digest('hex').slice(0, 24)}`
  return {
    rate: { average, burst: burstSeconds * average },
    cookie: { name, httpOnly: true },
    /** A Traefik rule that matches the requests to limit: those with a password and without the cookie. */
    condition: `${matcher('HeaderRegexp', 'Authorization', '.')} && !${matcher('HeaderRegexp', 'Cookie', name)}`,
  }
}
