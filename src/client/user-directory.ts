import { accessSync, constants, lstatSync, mkdirSync, mkdtempSync, statSync } from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import { join } from 'node:path'

/** Undefined on Windows. */
const uid = process.getuid?.()
/**
 * Matches a home directory that can hold an SSH control socket. The socket's path must fit into 104 bytes, and must not
 * contain characters that are special to `ssh`, such as `%` or a space.
 */
const usableHome = /^[\w./-]{1,26}$/
/** The fallback directory. It ignores `TMPDIR`, which on macOS is too long for a socket's path. */
let temporaryDirectory = `/tmp/skep-ssh-${uid}`

/**
 * Returns the directory for the sockets, scripts and settings that `skep` gives to other processes. It is in `~/.ssh`,
 * which adds no risk: anyone who can write there can already run code as this user. `/tmp` is only the fallback,
 * because containers often mount it and could tamper with the files.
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
 * Returns `path` as a directory that only this user can enter. If `path` belongs to another user or is open to others,
 * creates a directory with a random suffix instead.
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
