import { readFileSync } from 'node:fs'

/**
 * Resolves a group name or numeric ID to a group ID. Reads only `/etc/group`, not network directories such as LDAP.
 * Behaviour: moby daemon/listeners/group_unix.go.
 */
export function findGroup(name: string, path = '/etc/group'): number | undefined {
  let text = ''
  try {
    text = readFileSync(path, 'utf8')
  } catch {
    // A container may have no /etc/group. Numeric IDs still work there.
  }
  const entries = text.split('\n').map((line) => line.split(':'))
  const entry = entries.find(([groupName]) => groupName === name)
  if (entry !== undefined) return Number(entry[2])
  return /^\d+$/.test(name) ? Number(name) : undefined
}
