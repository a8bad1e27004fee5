import { closeSync, existsSync } from 'node:fs'
import { Socket } from 'node:net'
import { constants } from 'node:os'
import { SystemCallError, type Libc } from '../netlink/libc.js'

const AF_UNIX = 1
const SOCK_STREAM_CLOEXEC = 1 | 0x8_0000
const POSIX_SPAWN_SETSIGDEF_SETSIGMASK = 4 | 8
const WNOHANG = 1
/** Larger than `posix_spawnattr_t`, `posix_spawn_file_actions_t` and `sigset_t` of glibc and musl. */
const opaqueBytes = 512

export interface SpawnRequest {
  /** A path, or a name to look up in `env.PATH`. */
  readonly program: string
  readonly args: readonly string[]
  readonly input: string
  readonly env: NodeJS.ProcessEnv
  /** Then the program gets SIGKILL. */
  readonly timeoutMs: number
}

export interface ProgramEnd {
  /** The exit code, or the name of the signal that killed the program. */
  readonly status: number | string
  readonly stdout: string
  readonly stderr: string
}

/**
 * Runs programs with `posix_spawn` in a thread of libuv's pool. Node.js forks instead, which blocks the main thread
 * while the kernel copies the page tables: about 15 ms for each GB.
 */
export class Spawner {
  readonly #calls
  readonly #attributes = Buffer.alloc(opaqueBytes)
  /** Takes the wait status, by process ID. libuv collects only its own children. */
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
    // Programs would inherit that Node.js ignores SIGPIPE.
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
      // A program that ends without reading says why by its exit code.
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
      // It repeats, because nothing else keeps Node.js running until the program has ended.
      // oxlint-disable-next-line no-restricted-globals -- a real program runs in real time
      const timer = setInterval(() => {
        if (this.#children.has(pid)) process.kill(pid, 'SIGKILL')
        else stop()
      }, request.timeoutMs)
      const status = statusOf(await this.#waitFor(pid))
      // The children of a killed program may keep running, and would keep the sockets open.
      if (typeof status === 'string') stop()
      const [stdout = '', stderr = ''] = await Promise.all(outputs)
      clearInterval(timer)
      return { status, stdout, stderr }
    } finally {
      for (const socket of ours) socket.destroy()
    }
  }

  /** @param stdio become the descriptors 0, 1 and 2. @returns the process ID. */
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
      // Its signal may have arrived before its ID.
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

/** `posix_spawnp` would search the PATH of this process instead of the program's. */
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
