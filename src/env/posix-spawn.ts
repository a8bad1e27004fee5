// Starts processes with `posix_spawn`, on Linux. Node.js uses `fork`, which copies skepd's page tables and makes each
// page fault at its next write. That costs more than a run of `nft`, and blocks the event loop for 5 to 10 ms.
import { closeSync } from 'node:fs'
import { Socket } from 'node:net'
import { constants } from 'node:os'
import { text } from 'node:stream/consumers'
import { cFunction, SystemCallError } from './libc.js'

export interface ProcessOptions {
  readonly env: NodeJS.ProcessEnv
  readonly input: string
  /** A process that runs longer is killed. */
  readonly timeoutMs: number
}

/** A process killed by a signal returns no output, because its children may survive and keep the pipes open. */
export type ProcessResult =
  | { readonly code: number; readonly stdout: string; readonly stderr: string }
  | { readonly signal: string }

type Exit = { readonly code: number } | { readonly signal: string }

const AF_UNIX = 1
const SOCK_STREAM_CLOEXEC = 0x8_0001
const POSIX_SPAWN_SETSIGDEF_SETSIGMASK = 0x4 | 0x8
const WNOHANG = 1
/** Large enough for `posix_spawnattr_t` and `posix_spawn_file_actions_t` of glibc and musl. */
const opaqueBytes = 512
const allSignals = Buffer.alloc(128, 0xff)

const socketpair = cFunction('int', 'socketpair', 'int, int, int, void *')
const waitpid = cFunction('int', 'waitpid', 'int, void *, int')
// The `posix_spawn` functions return an error number instead of -1, so `cFunction` does not throw for them.
const posixSpawn = cFunction(
  'int',
  'posix_spawn',
  'void *, str, void *, void *, const char **, const char **',
)
const initActions = cFunction('int', 'posix_spawn_file_actions_init', 'void *')
const addDup2 = cFunction('int', 'posix_spawn_file_actions_adddup2', 'void *, int, int')
const destroyActions = cFunction('int', 'posix_spawn_file_actions_destroy', 'void *')
const initAttributes = cFunction('int', 'posix_spawnattr_init', 'void *')
const setFlags = cFunction('int', 'posix_spawnattr_setflags', 'void *, short')
const setDefaultSignals = cFunction('int', 'posix_spawnattr_setsigdefault', 'void *, void *')

/** The listener for the exit of each running process, by PID. */
const running = new Map<number, (exit: Exit) => void>()

/**
 * Runs the executable at `path` until it ends. Call it only on the main thread, which gets SIGCHLD.
 * @param argv begins with the process's name.
 * @throws {SystemCallError} if it cannot start.
 */
export async function runProcess(
  path: string,
  argv: readonly string[],
  { env, input, timeoutMs }: ProcessOptions,
): Promise<ProcessResult> {
  if (!process.listeners('SIGCHLD').includes(reapExited)) process.on('SIGCHLD', reapExited)
  const { pid, stdin, stdout, stderr } = spawnWithStreams(path, argv, env)
  const exited = new Promise<Exit>((resolve) => running.set(pid, resolve))
  // Ignores write errors: if the process exits without reading its input, its exit code reports the problem.
  stdin.on('error', () => undefined).end(input)
  const outputs = Promise.all([text(stdout), text(stderr)])
  // Nobody awaits the outputs after a signal.
  outputs.catch(() => undefined)
  const closeStreams = () => {
    for (const stream of [stdin, stdout, stderr]) stream.destroy()
  }
  // This is an interval, so that it keeps the event loop alive until the process has exited. The SIGCHLD listener alone
  // would not.
  const timer = setInterval(() => {
    // The kernel does not reuse the PID before `reapExited` has seen the exit.
    if (running.has(pid)) process.kill(pid, 'SIGKILL')
    closeStreams()
  }, timeoutMs)
  try {
    const exit = await exited
    if ('signal' in exit) return exit
    const [output, errors] = await outputs
    return { code: exit.code, stdout: output, stderr: errors }
  } finally {
    clearInterval(timer)
    closeStreams()
  }
}

/** Connects each standard stream through a pair of sockets, as Node.js does. */
function spawnWithStreams(path: string, argv: readonly string[], env: NodeJS.ProcessEnv) {
  const ownEnds: number[] = []
  const childEnds: number[] = []
  const connect = () => {
    const pair = new Int32Array(2)
    socketpair(AF_UNIX, SOCK_STREAM_CLOEXEC, 0, pair)
    const [own = -1, child = -1] = pair
    ownEnds.push(own)
    childEnds.push(child)
    return own
  }
  try {
    const stdin = connect()
    const stdout = connect()
    const stderr = connect()
    return {
      pid: spawn(path, argv, env, childEnds),
      stdin: new Socket({ fd: stdin, readable: false }),
      stdout: new Socket({ fd: stdout, writable: false }),
      stderr: new Socket({ fd: stderr, writable: false }),
    }
  } catch (error) {
    for (const fd of ownEnds) closeSync(fd)
    throw error
  } finally {
    for (const fd of childEnds) closeSync(fd)
  }
}

/** @param stdio the descriptors that become 0, 1 and 2. @returns the PID. */
function spawn(
  path: string,
  argv: readonly string[],
  env: NodeJS.ProcessEnv,
  stdio: readonly number[],
): number {
  // C would silently cut an argument off at a NUL character.
  if (argv.some((word) => word.includes('\0'))) throw new SystemCallError('spawn', constants.errno.EINVAL)
  const attributes = Buffer.alloc(opaqueBytes)
  initAttributes(attributes)
  // Reset the signal handlers. Node.js ignores SIGPIPE, and the process would inherit that.
  setDefaultSignals(attributes, allSignals)
  setFlags(attributes, POSIX_SPAWN_SETSIGDEF_SETSIGMASK)
  const actions = Buffer.alloc(opaqueBytes)
  initActions(actions)
  try {
    for (const [target, fd] of stdio.entries()) check(addDup2(actions, fd, target))
    const variables = Object.entries(env).map(([name, value = '']) => `${name}=${value}`)
    const pid = new Int32Array(1)
    check(posixSpawn(pid, path, actions, attributes, [...argv, null], [...variables, null]))
    return pid[0] ?? -1
  } finally {
    destroyActions(actions)
  }
}

function check(errno: number): void {
  if (errno !== 0) throw new SystemCallError('spawn', errno)
}

/**
 * Waits for each PID separately, because the other children belong to Node.js. One SIGCHLD may stand for several exits.
 */
function reapExited(): void {
  const status = new Int32Array(1)
  for (const [pid, onExit] of running) {
    if (waitpid(pid, status, WNOHANG) === 0) continue
    running.delete(pid)
    onExit(decodeStatus(status[0] ?? 0))
  }
}

/** See `man 2 wait`. */
function decodeStatus(status: number): Exit {
  const signal = status & 0x7f
  if (signal === 0) return { code: (status >> 8) & 0xff }
  const name = Object.entries(constants.signals).find(([, number]) => number === signal)?.[0]
  return { signal: name ?? `signal ${signal}` }
}
