import { lstatSync, mkdirSync, mkdtempSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connectTimeoutMs } from './connection.js'

/**
 * How `skep` runs the user's `ssh`. All sessions to a host share one login, because a login is slow, may ask for a
 * password, and counts against `ufw limit ssh`.
 */

/** An idle login stays for the next command. ufw counts the logins of this many seconds. */
const keepLoginSeconds = 30
/** Windows has neither user IDs nor shared logins. */
const uid = process.getuid?.()
let folder: string | undefined

/** Returns the arguments of `ssh` for an `ssh://` URL. The remote command follows them. */
export function sshArguments(url: string): readonly string[] {
  const { hostname, port, username } = new URL(url)
  const login = [...(username === '' ? [] : ['-l', username]), ...(port === '' ? [] : ['-p', port])]
  return [...sshOptions(), '-T', ...login, '--', withoutBrackets(hostname)]
}

export const withoutBrackets = (hostname: string): string => hostname.replace(/^\[|\]$/g, '')

/** Returns a PATH with which the docker CLI shares the logins too. That CLI has no setting for the options of `ssh`. */
export function pathWithSharedLogins(path = ''): string {
  if (uid === undefined) return path
  const draft = join(ownFolder(), `ssh.${process.pid}`)
  writeFileSync(draft, `#!/bin/sh\nPATH=\${PATH#*:}\nexec ssh ${sshOptions().join(' ')} "$@"\n`, {
    mode: 0o700,
  })
  renameSync(draft, join(ownFolder(), 'ssh'))
  return `${ownFolder()}:${path}`
}

function sshOptions(): readonly string[] {
  // Three unanswered probes end the login to a host that has died.
  const options = [`ConnectTimeout=${connectTimeoutMs / 1000}`, 'ServerAliveInterval=5']
  if (uid !== undefined)
    options.push('ControlMaster=auto', `ControlPath=${ownFolder()}/%C`, `ControlPersist=${keepLoginSeconds}`)
  return options.flatMap((option) => ['-o', option])
}

/** The temporary folder of macOS is too long for the path of a socket. */
const ownFolder = () => (folder ??= privateFolder(`/tmp/skep-ssh-${uid}`))

/** Returns `path` as a folder that only this user can enter. If somebody else has prepared it, returns a new folder. */
export function privateFolder(path: string): string {
  if (lstatSync(path, { throwIfNoEntry: false }) === undefined)
    mkdirSync(path, { recursive: true, mode: 0o700 })
  const found = lstatSync(path)
  return found.isDirectory() && found.uid === uid && (found.mode & 0o077) === 0
    ? path
    : mkdtempSync(`${path}-`)
}
