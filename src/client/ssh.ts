// Runs the user's `ssh`. All commands share one login to a destination (a `ControlMaster`), because a login is slow,
// may ask for a password, and counts against `ufw limit ssh`. By default, sshd allows ten sessions per login, but any
// number of connections to a forwarded socket.
import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process'
import { createHash } from '../env/hash.js'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connectTimeoutMs } from './connection.js'
import { userDirectory } from './user-directory.js'

/** How long an idle login stays open for the next command. It equals the window in which `ufw limit` counts logins. */
const keepLoginSeconds = 30
/** Only the end of a command's output is kept, because a hostile host could print any amount before it. */
const maxOutputLength = 64 * 1024
/** The exit code of `ssh` if it cannot log in, or loses its connection. */
export const sshFailure = 255

/** Starts a remote command at an `ssh://` URL. */
export function startSession(
  url: string,
  command: readonly string[],
  timeoutMs?: number,
): ChildProcessWithoutNullStreams {
  return spawn('ssh', [...sshArguments(url), ...command], { timeout: timeoutMs })
}

/**
 * Logs in, unless a login is open, and runs a command. `ssh` shows its prompts and errors on the terminal.
 * @returns the command's output, or undefined if the login has failed.
 */
export async function logIn(url: string, command: string): Promise<string | undefined> {
  const { code, output } = await runSsh([...sshArguments(url), command], { showsErrors: true })
  return code === sshFailure ? undefined : output
}

/** Makes the next session log in again. Open sessions continue. */
export async function logOut(url: string): Promise<void> {
  // The exit code does not matter: this fails only if the login has already ended.
  await runSsh(['-O', 'stop', ...sshArguments(url)])
}

/**
 * Returns the local path to which the remote daemon's socket is forwarded. Returns undefined on Windows, where `ssh`
 * cannot share logins.
 */
export async function forwardedPath(url: string): Promise<string | undefined> {
  const login = loginDirectory(url)
  if (login === undefined) return undefined
  // Include ssh's resolved settings in the name. The user may have pointed a host alias at another host while a login
  // to the old host is still open.
  const { output: settings } = await runSsh(['-G', ...sshArguments(url)])
  return join(login, `${shortHash(settings + url)}.sock`)
}

/**
 * Asks the open login to forward a remote socket to `path` until the login ends. If sshd forbids forwarding, this still
 * succeeds, and the error shows only when a client connects to `path`.
 */
export async function forwardSocket(url: string, path: string, remotePath: string): Promise<void> {
  await runSsh(['-O', 'forward', '-L', `${path}:${remotePath}`, ...sshArguments(url)])
}

/** Whether two URLs name the same host. Ignores the user and the path, but not the port, which may be another tunnel. */
export function isSameHost(a: string, b: string): boolean {
  const address = (url: string) => new URL(url).host.toLowerCase().replace(/:22$/, '')
  return URL.canParse(a) && URL.canParse(b) && address(a) === address(b)
}

export const withoutBrackets = (hostname: string): string => hostname.replace(/^\[|\]$/g, '')

/**
 * Returns a PATH with a wrapper for `ssh`, through which the docker CLI shares the login too. That CLI has no setting
 * for the options of `ssh`. The wrapper passes on other calls unchanged, such as those of Git during a build.
 */
export function pathWithSharedLogin(url: string, path = '/usr/bin:/bin'): string {
  const login = loginDirectory(url)
  if (login === undefined) return path
  const script = `#!/bin/sh
PATH=\${PATH#*:}
case "$*" in *dial-stdio*) set -- ${sshOptions(login).join(' ')} "$@" ;; esac
exec ssh "$@"
`
  // Use a new directory, because any executable that somebody has left in an old one would come first in the PATH.
  const directory = mkdtempSync(join(login, 'bin-'))
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }))
  writeFileSync(join(directory, 'ssh'), script, { mode: 0o700 })
  return `${directory}:${path}`
}

async function runSsh(args: readonly string[], { showsErrors = false } = {}) {
  const child = spawn('ssh', args, { stdio: ['ignore', 'pipe', showsErrors ? 'inherit' : 'ignore'] })
  let output = ''
  child.stdout.on('data', (chunk: Buffer) => {
    output = (output + chunk.toString()).slice(-maxOutputLength)
  })
  await once(child, 'close')
  return { code: child.exitCode, output }
}

function sshArguments(url: string): readonly string[] {
  const { hostname, port, username } = new URL(url)
  const args = [...sshOptions(loginDirectory(url)), '-T']
  if (username !== '') args.push('-l', username)
  if (port !== '') args.push('-p', port)
  return [...args, '--', withoutBrackets(hostname)]
}

function sshOptions(login: string | undefined): readonly string[] {
  // Three unanswered probes end the login to a host that has died.
  const options = [`ConnectTimeout=${connectTimeoutMs / 1000}`, 'ServerAliveInterval=5']
  if (login !== undefined) {
    options.push('ControlMaster=auto', `ControlPath=${login}/%C`, `ControlPersist=${keepLoginSeconds}`)
    // A login that ends leaves its forwarded socket behind.
    options.push('StreamLocalBindUnlink=yes')
  }
  return options.flatMap((option) => ['-o', option])
}

/**
 * Creates and returns the directory for the sockets of a login. Each destination, as the user typed it, has its own:
 * ssh's `%C` alone would be the same for two aliases that reach the same address through different tunnels.
 */
function loginDirectory(url: string): string | undefined {
  // Windows has no shared logins.
  if (process.platform === 'win32') return undefined
  const { username, host } = new URL(url)
  const directory = join(userDirectory(), shortHash(`${username}@${host}`))
  mkdirSync(directory, { recursive: true })
  return directory
}

const shortHash = (text: string) => createHash('sha256').update(text).digest('hex').slice(0, 8)
