import { spawnSync } from 'node:child_process'
import { closeSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { importBusybox } from './busybox.js'
import { removeCgroups } from './cgroups.js'
import { currentDockerd } from './current-docker.js'
import type { DockerVersion } from './docker-versions.js'
import { DaemonProcess, checkedPid, childrenOf, endProcess, firstChildOf } from './daemon-process.js'
import { eventually } from './eventually.js'
import { request, type Reply, type RequestOptions } from './http-client.js'
import { findProgram } from './needs.js'

export interface DockerdOptions {
  readonly args?: readonly string[]
  readonly diskBytes?: number
  readonly here?: true
  /** Default: the installed one. */
  readonly version?: DockerVersion
}

/**
 * A private dockerd for one test file, with its own containerd, data root and socket. Needs `engine`.
 *
 * How it is kept apart from the machine and from its sisters:
 * - its own network namespace, with `lo` and an `eth0` at 10.200.0.2/24 (one end of a veth pair; the other
 *   end is up in the same namespace), so that any number of daemons have ports 2377, 7946 and 4789, the
 *   `docker0` bridge and iptables rules to themselves. There is no way out to the internet.
 * - its own PID namespace under `docker-init`, which dies with the test process (`setpriv --pdeathsig`,
 *   `unshare --kill-child`) and takes containerd, shims and containers along, even after a SIGKILL.
 * - its own mount namespace (propagation slave: what the host mounts later is seen inside, not the reverse),
 *   so that no overlay or netns mount is left behind.
 *
 * It runs on cgroup v1 and v2 as they are. IPVS (VIPs, routing mesh) and pulls do not work where the kernel
 * or the network lack them; dockerd only logs that.
 */
export class Dockerd {
  readonly dir: string
  readonly socketPath: string
  /** For DOCKER_HOST and `skepd --engine`. */
  readonly host: string
  readonly #process: DaemonProcess

  private constructor(dir: string, process: DaemonProcess) {
    this.dir = dir
    this.socketPath = join(dir, 'docker.sock')
    this.host = `unix://${this.socketPath}`
    this.#process = process
  }

  /**
   * Starts one and waits until it answers.
   * @param options `args` are added to dockerd's command line; `diskBytes`: its data root is a disk of that size;
   *   `here`: it shares this process's namespaces.
   */
  static async start(options: DockerdOptions = {}): Promise<Dockerd> {
    const dir = mkdtempSync(join(tmpdir(), 'skep-dockerd-'))
    const flags = {
      host: `unix://${join(dir, 'docker.sock')}`,
      'data-root': join(dir, 'data'),
      'exec-root': join(dir, 'exec'),
      pidfile: join(dir, 'docker.pid'),
      'cgroup-parent': cgroupParent(dir),
    }
    const args = [
      ...Object.entries(flags).flatMap(([name, value]) => [`--${name}`, value]),
      ...(options.args ?? []),
    ]
    // Ends with dockerd, unless `kill` ended it: then it may be started again.
    const loop = [
      ...(options.diskBytes === undefined ? [] : ownDisk(flags['data-root'], options.diskBytes)),
      'while :; do',
      '  "$@" || true',
      '  [ -e "$0" ] || exit 1',
      '  mv "$0" "$0.seen"',
      '  while [ -e "$0.seen" ]; do sleep 0.05; done',
      'done',
    ].join('\n')
    const process = (options.here === true ? started : isolated)('dockerd', [
      'sh',
      '-c',
      loop,
      join(dir, killedFile),
      ...(options.version === '28.5' ? currentDockerd(args) : [findProgram('dockerd') ?? 'dockerd', ...args]),
    ])
    const dockerd = new Dockerd(dir, process)
    try {
      await dockerd.#answers()
      return dockerd
    } catch (error) {
      await dockerd.stop()
      throw error
    }
  }

  /** The host's PID of the first process in the daemon's namespaces, for `nsenter --target`. */
  get initPid(): number {
    return this.#process.childPid
  }

  /** Command and arguments that run `command` in the daemon's network namespace (and no other of its own). */
  inNetwork(command: string, ...args: string[]): [command: string, args: string[]] {
    return ['nsenter', [`--net=/proc/${this.initPid}/ns/net`, command, ...args]]
  }

  /** The same in all of the daemon's namespaces: a skepd there can serve its network plugin. */
  inside(command: string, ...args: string[]): [command: string, args: string[]] {
    return ['nsenter', ['--target', String(this.initPid), '--net', '--mount', '--pid', command, ...args]]
  }

  /** One API call. */
  request(method: string, path: string, options?: RequestOptions): Promise<Reply> {
    return request({ socketPath: this.socketPath }, method, path, options)
  }

  /** What dockerd and containerd have written. */
  log(): string {
    return this.#process.log()
  }

  /**
   * Makes images from the static busybox of the host, all applets linked in `/bin`, default command `sh`.
   * Tags default to `busybox:latest`; several tags are several images of equal content.
   */
  async importBusybox(...tags: string[]): Promise<void> {
    await importBusybox(this.socketPath, tags)
  }

  /**
   * `kill -9` of dockerd; containers run on, as they do until another dockerd finds them.
   * @param what `machine`: of every process, and what is in memory only is lost with it.
   * @param signal SIGTERM: dockerd ends in order.
   */
  async kill(
    what: 'dockerd' | 'machine' = 'dockerd',
    signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL',
  ): Promise<void> {
    writeFileSync(join(this.dir, killedFile), '')
    const shell = firstChildOf(this.initPid)
    const dockerd = firstChildOf(shell)
    const others = what === 'dockerd' ? [] : descendantsOf(this.initPid).filter((pid) => pid !== shell)
    for (const pid of new Set([dockerd, ...others])) endProcess(pid, signal)
    await eventually('dockerd to be gone', () => !existsSync(`/proc/${dockerd}`))
    await eventually('its shell to note the exit', () => existsSync(join(this.dir, `${killedFile}.seen`)))
    if (what === 'machine') rmSync(join(this.dir, 'exec'), { recursive: true, force: true })
    rmSync(join(this.dir, 'docker.pid'), { force: true })
  }

  /** Ends a process of a container, by the number that the engine gives for it. */
  signalContainer(pid: number | undefined, signal: 'TERM' | 'KILL'): void {
    const line = ['--target', String(this.initPid), '--pid', 'sh', '-c', `kill -${signal} ${checkedPid(pid)}`]
    const { status, stderr } = spawnSync('nsenter', line, { encoding: 'utf8' })
    if (status !== 0) throw new Error(`nsenter: ${stderr}`)
  }

  /** Leaves no room on the disk that `diskBytes` asked for. @returns what makes room again. */
  fillDisk(): () => void {
    const path = `/proc/${this.initPid}/root${this.dir}/data/filler`
    const file = openSync(path, 'w')
    for (const size of [1 << 20, 1 << 12]) {
      try {
        for (;;) writeFileSync(file, Buffer.alloc(size))
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error
      }
    }
    closeSync(file)
    return () => rmSync(path)
  }

  /** Starts dockerd again after `kill`, on the same data root, and waits until it answers. */
  async startAgain(): Promise<void> {
    rmSync(join(this.dir, `${killedFile}.seen`))
    await this.#answers()
  }

  async #answers(): Promise<void> {
    await eventually('dockerd to answer', async () => {
      if (!this.#process.running) return 'exited'
      return (await this.request('GET', '/_ping')).status === 200 && 'up'
    })
    this.#process.assertRunning()
  }

  /** Ends it with all that it started, and removes its files. Safe to call twice. */
  async stop(): Promise<void> {
    // All at once: no container needs a grace period here, and an orderly stop of dockerd takes ten seconds with a
    // container that ignores SIGTERM.
    await endTree(this.#process, this.dir)
    await removeCgroups(cgroupParent(this.dir))
    rmSync(this.dir, { recursive: true, force: true, maxRetries: 20, retryDelay: 100 })
  }
}

/**
 * Ends an engine with all that it started, and the mounts below its folder: one that shared this process's namespaces
 * would leave both.
 */
export async function endTree(engine: DaemonProcess, dir: string): Promise<void> {
  if (engine.running) for (const pid of descendantsOf(engine.pid)) endProcess(pid, 'SIGKILL')
  engine.signal('SIGKILL')
  await engine.exit()
  const mounts = readFileSync('/proc/self/mounts', 'utf8').split('\n')
  const paths = mounts.map((line) => line.split(' ')[1] ?? '').filter((path) => path.startsWith(`${dir}/`))
  for (const path of paths.reverse()) spawnSync('umount', ['--lazy', path])
}

/** Says that dockerd is to stay away when it has ended. Its shell renames it, and waits until that file is gone. */
const killedFile = 'killed'

/** Lines of a script that puts a folder on a disk of its own. */
function ownDisk(path: string, bytes: number): readonly string[] {
  return [`mkdir ${path} && mount -t tmpfs -o size=${bytes} tmpfs ${path} || exit 1`]
}

/** Runs a command line in this process's namespaces, with the same parents as `isolated`. */
export function started(name: string, line: readonly string[]): DaemonProcess {
  const words = '--pdeathsig KILL unshare --fork --kill-child docker-init -s --'
  return new DaemonProcess(name, 'setpriv', [...words.split(' '), ...line])
}

/** Runs a command line in namespaces of its own, as said above. */
export function isolated(name: string, line: readonly string[]): DaemonProcess {
  const script = [
    'set -e',
    'mount -t proc proc /proc',
    // Network plugins and namespaces of other daemons are not seen.
    'mkdir -p /run/docker /run/netns',
    'mount -t tmpfs tmpfs /run/docker',
    'mount -t tmpfs tmpfs /run/netns',
    'ip link set lo up',
    'ip link add eth0 type veth peer name eth0peer',
    'ip addr add 10.200.0.2/24 dev eth0',
    'ip link set eth0 up',
    'ip link set eth0peer up',
    'exec "$@"',
  ].join('\n')
  const isolate = '--pdeathsig KILL unshare --net --mount --propagation slave --pid --fork --kill-child'
  return new DaemonProcess(name, 'setpriv', [
    ...isolate.split(' '),
    'docker-init',
    '--',
    'sh',
    '-c',
    script,
    'sh',
    ...line,
  ])
}

const descendantsOf = (pid: number): number[] =>
  childrenOf(pid).flatMap((child) => [child, ...descendantsOf(child)])

export function cgroupParent(dir: string): string {
  return `/${basename(dir)}`
}
