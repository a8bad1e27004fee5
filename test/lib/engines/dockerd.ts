import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { importBusybox } from '../images/busybox.js'
import { removeCgroups } from '../hosts/cgroups.js'
import { currentDockerd } from './current-docker.js'
import type { DockerVersion } from './docker-versions.js'
import { DaemonProcess, checkedPid, childrenOf, endProcess, firstChildOf } from '../cluster/daemon-process.js'
import { eventually } from '../eventually.js'
import { request, type Reply, type RequestOptions } from '../clients/http-client.js'
import { findProgram } from '../needs.js'
import { localNetwork } from '../runner/own-network.js'
import { unmountBelow } from '../hosts/remove-directory.js'
import { fillDisk } from '../hosts/small-disk.js'

export interface DockerdOptions {
  readonly args?: readonly string[]
  readonly diskBytes?: number
  readonly here?: true
  /** Passes dockerd its socket as systemd does, so that requests wait while it is down. Needs `socket-activation`. */
  readonly isActivated?: true
  /** Default: the current Docker. */
  readonly version?: DockerVersion
}

/**
 * A private dockerd for one test file, with its own containerd, data root and socket. Needs `engine`.
 *
 * It is isolated from the machine and from other test daemons by its own:
 * - network namespace, with `lo` and an `eth0` at 10.200.0.2/24 (a veth pair with both ends inside). Each daemon has
 * its own ports, `docker0` bridge and iptables rules, and no internet access.
 * - PID namespace under `docker-init`, which dies with the test process (`setpriv --pdeathsig`, `unshare
 * --kill-child`). That also ends containerd, shims and containers, even after a SIGKILL.
 * - mount namespace (propagation `slave`: the host's later mounts are visible inside, but not the reverse), so that no
 * overlay or netns mount is left behind.
 *
 * It works with cgroup v1 and v2. IPVS (VIPs, routing mesh) and pulls fail if the kernel or the network lacks them, and
 * dockerd only logs that.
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
   * Starts a dockerd, and waits until it responds.
   * @param options `args` are added to dockerd's command line. `diskBytes` puts its data root on a disk of that size.
   * With `here`, it shares this process's namespaces.
   */
  static async start(options: DockerdOptions = {}): Promise<Dockerd> {
    const dir = mkdtempSync(join(tmpdir(), 'skep-dockerd-'))
    const flags = {
      host: options.isActivated ? 'fd://' : `unix://${join(dir, 'docker.sock')}`,
      'data-root': join(dir, 'data'),
      'exec-root': join(dir, 'exec'),
      pidfile: join(dir, 'docker.pid'),
      'cgroup-parent': cgroupParent(dir),
    }
    const args = [
      ...Object.entries(flags).flatMap(([name, value]) => [`--${name}`, value]),
      ...(options.args ?? []),
    ]
    // This shell loop exits with dockerd, except after `kill`, when it waits to start dockerd again.
    const loop = [
      ...(options.diskBytes === undefined ? [] : ownDisk(flags['data-root'], options.diskBytes)),
      'while :; do',
      options.isActivated ? `  sh -c 'LISTEN_PID=$$ exec "$@"' sh "$@" || true` : '  "$@" || true',
      '  [ -e "$0" ] || exit 1',
      '  mv "$0" "$0.seen"',
      '  while [ -e "$0.seen" ]; do sleep 0.05; done',
      'done',
    ].join('\n')
    const process = (options.here === true ? started : isolated)('dockerd', [
      ...(options.isActivated ? ['systemd-socket-activate', '--listen', join(dir, 'docker.sock')] : []),
      'sh',
      '-c',
      loop,
      join(dir, killedFile),
      ...(options.version === '20.10'
        ? [findProgram('dockerd') ?? 'dockerd', ...args]
        : currentDockerd(args)),
    ])
    const dockerd = new Dockerd(dir, process)
    try {
      await dockerd.#untilResponds()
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

  /** Wraps a command to run in all of the daemon's namespaces, where a skepd can serve the network plugin. */
  inside(command: string, ...args: string[]): [command: string, args: string[]] {
    return ['nsenter', ['--target', String(this.initPid), '--net', '--mount', '--pid', command, ...args]]
  }

  /** Makes one API call. */
  request(method: string, path: string, options?: RequestOptions): Promise<Reply> {
    return request({ socketPath: this.socketPath }, method, path, options)
  }

  /** Returns the output of dockerd and containerd. */
  log(): string {
    return this.#process.log()
  }

  /** Imports an image of the host's static busybox for each tag. Default: `busybox:latest`. */
  async importBusybox(...tags: string[]): Promise<void> {
    await importBusybox(this.socketPath, tags)
  }

  /**
   * Kills dockerd. Its containers keep running until the next dockerd finds them.
   * @param what `machine` kills every process, and discards everything that is only in memory.
   * @param signal SIGTERM stops dockerd gracefully.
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

  /** Signals a container's process, by the PID that the engine reports. */
  signalContainer(pid: number | undefined, signal: 'TERM' | 'KILL'): void {
    const line = ['--target', String(this.initPid), '--pid', 'sh', '-c', `kill -${signal} ${checkedPid(pid)}`]
    const { status, stderr } = spawnSync('nsenter', line, { encoding: 'utf8' })
    if (status !== 0) throw new Error(`nsenter: ${stderr}`)
  }

  /** Fills the disk that `diskBytes` created. Returns a function that frees the space. */
  fillDisk(): () => void {
    return fillDisk(`/proc/${this.initPid}/root${this.dir}/data`)
  }

  /** Starts dockerd again after `kill`, on the same data root, and waits until it responds. */
  async startAgain(): Promise<void> {
    rmSync(join(this.dir, `${killedFile}.seen`))
    await this.#untilResponds()
  }

  async #untilResponds(): Promise<void> {
    await eventually('dockerd to respond', async () => {
      if (!this.#process.running) return 'exited'
      return (await this.request('GET', '/_ping')).status === 200 && 'up'
    })
    this.#process.assertRunning()
  }

  /** Kills dockerd and everything that it started, and removes its files. Safe to call twice. */
  async stop(): Promise<void> {
    // Kill everything at once, because a graceful stop takes ten seconds if a container ignores SIGTERM.
    await endTree(this.#process, this.dir)
    await removeCgroups(cgroupParent(this.dir))
    rmSync(this.dir, { recursive: true, force: true, maxRetries: 20, retryDelay: 100 })
  }
}

/**
 * Kills an engine and its descendants, and unmounts everything below its directory. An engine that shares this
 * process's namespaces would otherwise leave both behind.
 */
export async function endTree(engine: DaemonProcess, dir: string): Promise<void> {
  if (engine.running) for (const pid of descendantsOf(engine.pid)) endProcess(pid, 'SIGKILL')
  engine.signal('SIGKILL')
  await engine.exit()
  unmountBelow(dir)
}

/**
 * Marker file that keeps dockerd down after it exits. Its shell loop renames the file, and waits until it is deleted.
 */
const killedFile = 'killed'

/** Returns script lines that mount a tmpfs of the given size at `path`. */
function ownDisk(path: string, bytes: number): readonly string[] {
  return [`mkdir ${path} && mount -t tmpfs -o size=${bytes} tmpfs ${path} || exit 1`]
}

/** Runs a command line in this process's namespaces, under the same supervising processes as `isolated`. */
export function started(name: string, line: readonly string[]): DaemonProcess {
  const words = '--pdeathsig KILL unshare --fork --kill-child docker-init -s --'
  return new DaemonProcess(name, 'setpriv', [...words.split(' '), ...line])
}

/** Runs a command line in its own namespaces, as described for `Dockerd`. */
export function isolated(name: string, line: readonly string[]): DaemonProcess {
  const script = [
    'set -e',
    'mount -t proc proc /proc',
    // Hide the network plugins and namespaces of other daemons.
    'mkdir -p /run/docker /run/netns',
    'mount -t tmpfs tmpfs /run/docker',
    'mount -t tmpfs tmpfs /run/netns',
    // The current dockerd has mounts of its own, and must see the tmpfs in skepd's data root.
    'if mountpoint -q /tmp; then mount --make-shared /tmp; fi',
    localNetwork,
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
