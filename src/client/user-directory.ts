import { accessSync, constants, lstatSync, mkdirSync, mkdtempSync, statSync } from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import { join } from 'node:path'

/** Undefined on Windows. */
const uid = process.getuid?.()
/** The path of an SSH control socket below it must fit into 104 bytes, and `ssh` must find no syntax in it. */
const usableHome = /^[\w./-]{1,26}$/
/** Not in `TMPDIR`, because that of macOS is too long for a socket's path. */
let temporaryDirectory = `/tmp/skep-ssh-${uid}`

/**
 * Returns the directory for the sockets, scripts and settings that `skep` gives to other processes. It is in `~/.ssh`,
 * where anyone who can write already runs code as this user. `/tmp` is the second choice, because containers often
 * mount it.
 */
export function userDirectory(): string {
  if (uid === undefined) return tmpdir()
  // systemd may have cleaned `/tmp` since the last call.
  return directoryInHome() ?? (temporaryDirectory = privateDirectory(temporaryDirectory))
}

/** Returns undefined if the home is another user's, as it can be under `sudo`, or cannot be used. */
function directoryInHome(): string | undefined {
  try {
    const home = homedir()
    if (!usableHome.test(home) || statSync(home).uid !== uid) return undefined
    const directory = join(home, '.ssh/skep')
    mkdirSync(directory, { recursive: true, mode: 0o700 })
    accessSync(directory, constants.W_OK)
    return isPrivate(directory) ? directory : undefined
  } catch {
    // CI often has no home, or mounts `~/.ssh` read-only.
    return undefined
  }
}

/**
 * Returns `path` as a directory that only this user can enter. If somebody else has prepared it, returns a new
 * directory.
 */
export function privateDirectory(path: string): string {
  if (lstatSync(path, { throwIfNoEntry: false }) === undefined)
    mkdirSync(path, { recursive: true, mode: 0o700 })
  return isPrivate(path) ? path : mkdtempSync(`${path}-`)
}

function isPrivate(path: string): boolean {
  const found = lstatSync(path)
  return found.isDirectory() && found.uid === uid && (found.mode & 0o077) === 0
}
