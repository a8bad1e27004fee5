import { execFile, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { DaemonProcess } from '../cluster/daemon-process.js'
import { eventually } from '../eventually.js'
import { TrafficClient, type LoadOptions, type LoadReport, type Protocol } from '../network/traffic.js'
import { whoamiScript } from '../images/whoami.js'

const execute = promisify(execFile)

/**
 * The boot script of a machine's first process. It gives the machine its own `/proc`, `/sys`, `/run`, `/dev/shm` and
 * boot ID. Nothing listens at its DNS server's address, so unknown names fail at once.
 */
const boot = `
hostname "$1"
mount -t proc proc /proc
mount -t tmpfs -o mode=755 tmpfs /run
mount -t tmpfs tmpfs /dev/shm
mkdir -p /run/docker/plugins /run/podman /run/lock /run/netns /run/cgroup
mount --rbind /sys/fs/cgroup /run/cgroup
mount -t sysfs sysfs /sys
mount --move /run/cgroup /sys/fs/cgroup
rmdir /run/cgroup
mount --make-shared /run
mountpoint -q /tmp || mount --rbind /tmp /tmp
# Labs have the same addresses, so a shared SSH login would lead to another lab's host.
mount --mkdir=700 -t tmpfs -o mode=700 tmpfs /tmp/skep-ssh-0
mount --make-shared /tmp
cat /proc/sys/kernel/random/uuid >/run/boot_id
mount --bind /run/boot_id /proc/sys/kernel/random/boot_id
echo 'nameserver 127.0.0.1' >/run/resolv.conf
resolv=$(readlink -m /etc/resolv.conf)
mkdir -p "\${resolv%/*}"
[ -e "$resolv" ] || : >"$resolv"
mount --bind /run/resolv.conf "$resolv"
ip link set lo up
sysctl -qw net.ipv4.ip_forward=0 net.ipv6.conf.all.accept_dad=0 net.ipv6.conf.default.accept_dad=0
echo booted
sleep infinity &
wait
`

/**
 * A simulated machine: a full set of namespaces under one process. That process dies with the test and takes all others
 * with it, so nothing is left behind. Needs `netns`.
 */
export class Machine {
  readonly name: string
  readonly #process: DaemonProcess
  #client: TrafficClient | undefined

  private constructor(name: string) {
    this.name = name
    const isolate =
      '--pdeathsig KILL unshare --net --mount --uts --ipc --propagation slave --pid --fork --kill-child'
    this.#process = new DaemonProcess(name, 'setpriv', [
      ...isolate.split(' '),
      'sh',
      '-euc',
      boot,
      'sh',
      name,
    ])
  }

  static async boot(name: string): Promise<Machine> {
    const machine = new Machine(name)
    await eventually(`${name} to boot`, () => {
      machine.#process.assertRunning()
      return machine.#process.log().includes('booted')
    })
    return machine
  }

  /** The PID of the machine's first process, as seen from outside. */
  get initPid(): number {
    return this.#process.childPid
  }

  /** The command line that runs `command` on the machine. It dies with the test. */
  readonly wrap = (command: string, ...args: string[]): [command: string, args: string[]] => {
    const enter = ['--target', String(this.initPid), '--net', '--mount', '--uts', '--ipc', '--pid']
    return ['setpriv', ['--pdeathsig', 'KILL', 'nsenter', ...enter, command, ...args]]
  }

  /** Runs a command to its end. @returns stdout. @throws with stderr when it fails. */
  async exec(command: string, ...args: string[]): Promise<string> {
    const [file, line] = this.wrap(command, ...args)
    const { stdout } = await execute(file, line, { maxBuffer: 64 << 20 })
    return stdout
  }

  /** Like `exec`, but synchronous. Use it only for quick commands. */
  run(line: string, input = ''): string {
    const [file, args] = this.wrap(...(line.split(' ') as [string, ...string[]]))
    const { status, stdout, stderr } = spawnSync(file, args, { encoding: 'utf8', input })
    if (status !== 0) throw new Error(`${line}: ${stderr}`)
    return stdout
  }

  /** Starts a daemon. */
  spawn(name: string, command: string, args: readonly string[], env: NodeJS.ProcessEnv = {}): DaemonProcess {
    return new DaemonProcess(name, ...this.wrap(command, ...args), { ...process.env, ...env })
  }

  /** Converts a path on the machine to a path that this process can open. */
  path(path: string): string {
    return join('/proc', String(this.initPid), 'root', path)
  }

  /**
   * Starts a server on `port` (TCP and UDP, IPv4 and IPv6) that responds with the line `<host name> <client address>`.
   */
  async serve(port: number): Promise<DaemonProcess> {
    const server = this.spawn('whoami', 'perl', ['-e', whoamiScript, String(port)])
    await eventually('the server to listen', () => {
      server.assertRunning()
      return server.log().includes('ready')
    })
    return server
  }

  /** See `TrafficClient.ask`. */
  ask(address: string, port: number, protocol?: Protocol, timeoutMs?: number): Promise<string | undefined> {
    return this.#traffic().ask(address, port, protocol, timeoutMs)
  }

  /** See `TrafficClient.load`. */
  load(address: string, port: number, protocol?: Protocol, options?: LoadOptions): () => Promise<LoadReport> {
    return this.#traffic().load(address, port, protocol, options)
  }

  /** Kills all processes on the machine. */
  async stop(): Promise<void> {
    this.#process.signal('SIGKILL')
    await this.#process.exit()
    await this.#client?.stop()
  }

  #traffic(): TrafficClient {
    return (this.#client ??= new TrafficClient(this.wrap))
  }
}
