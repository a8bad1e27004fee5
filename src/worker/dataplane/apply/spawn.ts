import { closeSync, existsSync } from 'node:fs'
import { Socket } from 'node:net'
import { constants } from 'node:os'
import { SystemCallError, type Libc } from '../netlink/libc.js'

const AF_UNIX = 1
const SOCK_STREAM_CLOEXEC = 1 | 0x8_0000
const POSIX_SPAWN_SETSIGDEF_SETSIGMASK = 4 | 8
const WNOHANG = 1
/** A size that fits `posix_spawnattr_t`, `posix_spawn_file_actions_t` and `sigset_t` in both glibc and musl. */
const opaqueBytes = 512

export interface SpawnRequest {
  /** A path, or a name to look up in `env.PATH`. */
  readonly program: string
  readonly args: readonly string[]
  readonly input: string
  readonly env: NodeJS.ProcessEnv
  /** The program is killed with SIGKILL if it runs longer than this. */
  readonly timeoutMs: number
}

export interface ProgramEnd {
  /** The exit code, or the name of the signal that killed the program. */
  readonly status: number | string
  readonly stdout: string
  readonly stderr: string
}

/**
 * Runs programs by calling `posix_spawn` on libuv's thread pool. Node.js's `child_process` uses `fork`, which blocks
 * the main thread while the kernel copies the page tables: about 15 ms per GB of memory.
 */
export class Spawner {
  readonly #calls
  readonly #attributes = Buffer.alloc(opaqueBytes)
  /**
   * For each child's PID, the callback that receives its `waitpid` status. This class must reap its own children,
   * because libuv reaps only those that it started itself.
   */
  readonly #children = new Map<number, (status: number) => void>()

  constructor({ bind, bindAsync }: Libc) {
    this.#calls = {
      socketpair: bind('int', 'socketpair', 'int, int, int, void *'),
      initActions: bind('int', 'posix_spawn_file_actions_init', 'void *'),
      addDup: bind('int', 'posix_spawn_file_actions_adddup2', 'void *, int, int'),
      destroyActions: bind('int', 'posix_spawn_file_actions_destroy', 'void *'),
      spawn: bindAsync('int', 'posix_spawn', 'void *, str, void *, void *, const char **, const char **'),
      waitpid: bind('int', 'waitpid', 'int, void *, int'),
    }
    // Resets all signal handling, because programs would otherwise inherit Node.js's ignored SIGPIPE.
    const signals = Buffer.alloc(opaqueBytes)
    bind('int', 'posix_spawnattr_init', 'void *')(this.#attributes)
    bind('int', 'posix_spawnattr_setsigmask', 'void *, void *')(this.#attributes, signals)
    bind('int', 'sigfillset', 'void *')(signals)
    bind('int', 'posix_spawnattr_setsigdefault', 'void *, void *')(this.#attributes, signals)
    bind(
      'int',
      'posix_spawnattr_setflags',
      'void *, short',
    )(this.#attributes, POSIX_SPAWN_SETSIGDEF_SETSIGMASK)
    process.on('SIGCHLD', () => this.#collect())
  }

  /** @throws {SystemCallError} if the program cannot start; with ENOENT if it does not exist. */
  async run(request: SpawnRequest): Promise<ProgramEnd> {
    const ours: Socket[] = []
    const theirs: number[] = []
    const connect = () => {
      const pair = new Int32Array(2)
      this.#calls.socketpair(AF_UNIX, SOCK_STREAM_CLOEXEC, 0, pair)
      const [fd = -1, other = -1] = pair
      // Ignores socket errors: if the program exits without reading its input, its exit code reports the problem.
      const socket = new Socket({ fd }).on('error', () => undefined)
      theirs.push(other)
      ours.push(socket)
      return socket
    }
    try {
      let pid: number
      let outputs: readonly Promise<string>[]
      try {
        connect().end(request.input)
        outputs = [textOf(connect()), textOf(connect())]
        pid = await this.#start(request, theirs)
      } finally {
        for (const fd of theirs) closeSync(fd)
      }
      const stop = () => ours.forEach((socket) => socket.destroy())
      // The timer repeats, because nothing else keeps the event loop alive until the program exits.
      // oxlint-disable-next-line no-restricted-globals -- a real program runs in real time
      const timer = setInterval(() => {
        if (this.#children.has(pid)) process.kill(pid, 'SIGKILL')
        else stop()
      }, request.timeoutMs)
      const status = statusOf(await this.#waitFor(pid))
      // If a signal killed the program, stop reading its output: its children may survive and keep the sockets open.
      if (typeof status === 'string') stop()
      const [stdout = '', stderr = ''] = await Promise.all(outputs)
      clearInterval(timer)
      return { status, stdout, stderr }
    } finally {
      for (const socket of ours) socket.destroy()
    }
  }

  /**
   * @param stdio the descriptors that become the child's stdin, stdout and stderr.
   * @returns the process ID.
   */
  async #start({ program, args, env }: SpawnRequest, stdio: readonly number[]): Promise<number> {
    const { initActions, addDup, destroyActions, spawn } = this.#calls
    const path = pathOf(program, env['PATH'] ?? '')
    const variables = Object.entries(env).map(([name, value]) => `${name}=${value}`)
    const actions = Buffer.alloc(opaqueBytes)
    const pid = Buffer.alloc(4)
    initActions(actions)
    try {
      stdio.forEach((fd, target) => addDup(actions, fd, target))
      const errno = await spawn(
        pid,
        path,
        actions,
        this.#attributes,
        [program, ...args, null],
        [...variables, null],
      )
      if (errno !== 0) throw new SystemCallError('posix_spawn', errno)
      return pid.readInt32LE()
    } finally {
      destroyActions(actions)
    }
  }

  #waitFor(pid: number): Promise<number> {
    return new Promise((resolve) => {
      this.#children.set(pid, resolve)
      // Checks at once, because SIGCHLD may have arrived before the process ID was known.
      this.#collect()
    })
  }

  #collect(): void {
    const status = new Int32Array(1)
    for (const [pid, resolve] of this.#children) {
      if (this.#calls.waitpid(pid, status, WNOHANG) === 0) continue
      this.#children.delete(pid)
      resolve(status[0] ?? 0)
    }
  }
}

/** Finds a program in the given PATH. `posix_spawnp` would search this process's PATH instead. */
function pathOf(program: string, folders: string): string {
  if (program.includes('/')) return program
  const path = folders
    .split(':')
    .map((folder) => `${folder}/${program}`)
    .find(existsSync)
  if (path === undefined) throw new SystemCallError('posix_spawn', constants.errno.ENOENT)
  return path
}

function textOf(socket: Socket): Promise<string> {
  let text = ''
  socket.setEncoding('utf8').on('data', (chunk: string) => (text += chunk))
  return new Promise((resolve) => socket.once('close', () => resolve(text)))
}

function statusOf(waitStatus: number): ProgramEnd['status'] {
  const signal = waitStatus & 0x7f
  if (signal === 0) return waitStatus >> 8
  return Object.entries(constants.signals).find(([, number]) => number === signal)?.[0] ?? `signal ${signal}`
}
