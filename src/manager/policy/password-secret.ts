import { memoize } from '../../env/memoize.js'
import type { Secret } from '../../model/objects.js'
import type { View } from '../../store/schema.js'

const maxUsers = 100
/** The hashes that Traefik knows. It computes one for each request, so the cost of bcrypt has a limit. */
const hashes = [
  /^\$2[aby]\$(0[4-9]|1[0-2])\$[./A-Za-z\d]{53}$/,
  /^\$apr1\$[./A-Za-z\d]{1,8}\$[./A-Za-z\d]{22}$/,
  /^\{SHA\}[+/A-Za-z\d]{27}=$/,
]

/** Returns the lines `USER:HASH` of the htpasswd file in a secret, or the reason why there are none. */
export function readSecretUsers(view: View, name: string): readonly string[] | string {
  const [secret] = view.secrets.by('name', name.toLowerCase())
  return secret === undefined ? `secret ${name} does not exist` : readUsers(secret)
}

/** Returns the name in a line `USER:HASH`. */
export const userName = (line: string): string => line.slice(0, line.indexOf(':'))

const readUsers = memoize(({ spec }: Secret): readonly string[] | string => {
  const lines = Buffer.from(spec.Data ?? '', 'base64')
    .toString()
    .split('\n')
    .map((line) => line.trim())
  const users = lines.filter((line) => line !== '' && !line.startsWith('#'))
  if (users.length === 0 || users.length > maxUsers)
    return `secret ${spec.Name} must have 1 to ${maxUsers} users`
  const bad = users.find((line) => !isUser(line))
  return bad === undefined
    ? users
    : `line ${lines.indexOf(bad) + 1} of secret ${spec.Name} is not USER:HASH with bcrypt of a cost up to 12, MD5 or SHA-1`
})

/**
 * Whether a line is a valid `USER:HASH`. Traefik reads its file as a template, so a name may have only harmless
 * characters.
 */
function isUser(line: string): boolean {
  const [, hash = ''] = /^[\w.@+-]{1,64}:(.*)$/.exec(line) ?? []
  return hashes.some((pattern) => pattern.test(hash))
}
