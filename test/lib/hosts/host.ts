import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { importArchive, importBusybox } from '../images/busybox.js'
import { removeCgroups, thawCgroups } from './cgroups.js'
import type { Site } from '../cluster/cluster.js'
import { dockerUsesNftables } from '../engines/current-docker.js'
import type { DaemonProcess } from '../cluster/daemon-process.js'
import { Disk } from './disk.js'
import { DockerCli } from '../clients/docker-cli.js'
import { cgroupParent } from '../engines/dockerd.js'
import { engineCommand, type EngineKind } from '../engines/engine-command.js'
import { eventually } from '../eventually.js'
import { request, type Reply, type RequestOptions } from '../clients/http-client.js'
import { Machine } from './machine.js'
import { needs } from '../needs.js'
import { mountNetworkTools, networkTools } from '../network/network-tools.js'
import { removePodmanCgroups } from '../engines/podman.js'
import type { Switch, Cut } from './switch.js'
import { TrafficClient, type LoadReport, type Protocol } from '../network/traffic.js'
import { whoamiArchive } from '../images/whoami.js'

export interface HostOptions {
  /** Default: none. */
  readonly engine?: EngineKind
  /** More flags of the engine, such as `--live-restore`. */
  readonly args?: readonly string[]
  /** Puts `dir` and skepd's data on a `Disk`. A host needs that to come back after `losePower`. */
  readonly hasDisk?: boolean
}

/** Returns the Debian suite of a host's network tools, or undefined for the machine's own. Every second host has sid's. */
function toolsSuite(host: number): string | undefined {
  // An old `nft` crashes on the tables that dockerd writes with the newest.
  if (dockerUsesNftables()) return 'sid'
  return host % 2 === 0 && needs('current-tools') === false ? 'sid' : undefined
}

/** A `Machine` that is connected to a switch, and can run an engine. */
export class Host implements Site {
  /** The host's number, starting at 1. Its switch port has the same number. */
  readonly number: number
  readonly name: string
  readonly address: string
  readonly address6: string
  /** A directory that survives a reboot of the host. */
  readonly dir = mkdtempSync(join(tmpdir(), 'skep-host-'))
  readonly socketPath = join(this.dir, 'engine.sock')
  /** A docker CLI that is connected directly to the host's engine. */
  readonly docker = new DockerCli(`unix://${this.socketPath}`)
  readonly engineUrl: string | undefined
  readonly dataRoot: string | undefined
  readonly disk: Disk | undefined
  readonly #options: HostOptions
  readonly #switch: Switch
  #machine: Machine | undefined
  #engine: DaemonProcess | undefined
  #hasImages = false
  #isLost = false

  constructor(number: number, options: HostOptions, at: Switch) {
    this.number = number
    this.name = `host-${number}`
    this.address = `10.201.0.${number}`
    this.address6 = `fd77::${number.toString(16)}`
    this.#options = options
    this.#switch = at
    this.engineUrl = options.engine && `unix://${this.socketPath}`
    this.disk = options.hasDisk === true ? new Disk(this.dir) : undefined
    this.dataRoot = this.disk && join(this.dir, 'skep')
  }

  /** This and the other undocumented methods delegate to `Machine`. */
  readonly wrap = (command: string, ...args: string[]): [command: string, args: string[]] =>
    this.#booted.wrap(command, ...args)

  async boot(): Promise<void> {
    if (this.#machine === undefined) await this.disk?.create()
    this.#machine = await Machine.boot(this.name)
    // The engine must see what skepd mounts in its data root.
    if (this.disk !== undefined) await this.exec('mount', '--make-shared', this.dir)
    const suite = toolsSuite(this.number)
    if (suite !== undefined) await this.exec('sh', '-euc', mountNetworkTools, 'sh', networkTools(suite))
    this.#switch.connect(this.number, this.#machine.initPid)
    const { gateway, gateway6 } = this.#switch
    const usual = this.#options.engine === 'podman' ? 'podman/podman.sock' : 'docker.sock'
    const usesNftables = this.#options.engine === 'docker' && dockerUsesNftables()
    const lines = [
      `ip addr add ${this.address}/24 dev eth0`,
      `ip addr add ${this.address6}/64 dev eth0 nodad`,
      'ip link set eth0 up',
      `ip route add default via ${gateway}`,
      `ip -6 route add default via ${gateway6}`,
      `ln -s ${this.socketPath} /run/${usual}`,
      // Set the forwarding policy as dockerd does on a real host. Here, dockerd may find forwarding enabled and skip
      // that.
      ...(this.#options.engine === undefined || usesNftables
        ? []
        : ['iptables -P FORWARD DROP', 'ip6tables -P FORWARD DROP']),
    ]
    await this.exec('sh', '-euc', lines.join('\n'))
  }

  exec(command: string, ...args: string[]): Promise<string> {
    return this.#booted.exec(command, ...args)
  }

  run(line: string, input?: string): string {
    return this.#booted.run(line, input)
  }

  spawn(name: string, command: string, args: readonly string[], env?: NodeJS.ProcessEnv): DaemonProcess {
    return this.#booted.spawn(name, command, args, env)
  }

  path(path: string): string {
    return this.#booted.path(path)
  }

  serve(port: number): Promise<DaemonProcess> {
    return this.#booted.serve(port)
  }

  ask(address: string, port: number, protocol?: Protocol, timeoutMs?: number): Promise<string | undefined> {
    return this.#booted.ask(address, port, protocol, timeoutMs)
  }

  load(address: string, port: number, protocol?: Protocol): () => Promise<LoadReport> {
    return this.#booted.load(address, port, protocol)
  }

  get initPid(): number {
    return this.#booted.initPid
  }

  /** Returns the ID of a container's first process, as the host sees it. @throws unless the container runs. */
  async pidOf(container: string): Promise<string> {
    const { text } = await this.request('GET', `/containers/${container}/json`)
    const { State } = JSON.parse(text) as { readonly State?: { readonly Pid: number } }
    if (State === undefined || State.Pid === 0) throw new Error(`${container} does not run on ${this.name}`)
    return String(State.Pid)
  }

  /** Lists the IDs of the running containers of a service. */
  async containersOf(service: string): Promise<readonly string[]> {
    const filters = JSON.stringify({ label: [`com.docker.swarm.service.name=${service}`] })
    const { text } = await this.request('GET', `/containers/json?filters=${encodeURIComponent(filters)}`)
    return (JSON.parse(text) as readonly { readonly Id: string }[]).map(({ Id }) => Id)
  }

  /** Runs a script with a container's files and network, at a fraction of the cost of `docker exec`. */
  async shellIn(container: string, script: string, ...args: readonly string[]): Promise<string> {
    const enter = ['--target', await this.pidOf(container), '--net', '--mount']
    return this.exec('nsenter', ...enter, '/bin/sh', '-c', script, 'sh', ...args)
  }

  /** Starts a client in a container's network namespace. Stop it before that namespace must be removed. */
  async clientIn(container: string): Promise<TrafficClient> {
    const pid = await this.pidOf(container)
    return new TrafficClient((command, ...args) =>
      this.wrap('nsenter', '--target', pid, '--net', command, ...args),
    )
  }

  /** Starts the engine, and waits until it responds. The first start imports `busybox:latest` and `whoami:latest`. */
  async startEngine(args = this.#options.args ?? []): Promise<void> {
    const { engine } = this.#options
    if (engine === undefined) throw new Error(`${this.name} has no engine`)
    if (this.#isLost) throw new Error(`${this.name} would keep its unflushed writes: set hasDisk`)
    rmSync(this.socketPath, { force: true })
    const { line, env } = engineCommand(engine, this.dir, args)
    const [command, ...rest] = line
    const started = this.spawn(`${engine} on ${this.name}`, command, rest, env)
    this.#engine = started
    await eventually(`${engine} to respond`, async () => {
      if (!started.running) return 'exited'
      return (await this.request('GET', '/_ping')).status === 200 && 'up'
    })
    started.assertRunning()
    if (this.#hasImages) return
    await importBusybox(this.socketPath, [])
    await importArchive(this.socketPath, whoamiArchive(), 'whoami:latest', ['CMD ["/whoami", "80"]'])
    await this.disk?.flush()
    this.#hasImages = true
  }

  /** Ends the engine's daemon. Containers keep running after SIGKILL, or with `--live-restore`. */
  async killEngine(signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
    this.#engine?.signal(signal)
    await this.#engine?.exit()
  }

  /** Restarts the engine gracefully, as a service manager would. */
  async restartEngine(): Promise<void> {
    await this.killEngine('SIGTERM')
    await this.startEngine()
  }

  /** One call of the engine's API. */
  request(method: string, path: string, options?: RequestOptions): Promise<Reply> {
    return request({ socketPath: this.socketPath }, method, path, options)
  }

  /** Returns the engine's output since its last start. */
  log(): string {
    return this.#engine?.log() ?? ''
  }

  /** Kills all processes, discards memory and network state, and boots without any daemon. The disk keeps all writes. */
  reboot(): Promise<void> {
    return this.#restart()
  }

  /** Like `reboot`, but the disk loses what was not flushed. */
  losePower(): Promise<void> {
    this.#isLost = this.disk === undefined
    return this.#restart(this.disk)
  }

  async #restart(stopping?: Disk): Promise<void> {
    // Disconnect first. Otherwise, the port would disappear at an unpredictable time, together with the host's end of
    // the link. And other hosts must not hear of the stopped disk's errors.
    this.#switch.disconnect(this.number)
    await stopping?.stop()
    await this.#halt()
    await stopping?.restart()
    await removePodmanCgroups(join(this.dir, 'root'))
    await this.boot()
  }

  /** Makes the switch drop the host's packets, or only those between it and `peer`. Earlier cuts stay in effect. */
  cut(what: Cut, peer?: Host): void {
    this.#switch.cut(this.number, what, peer?.number)
  }

  /** Undoes all cuts of this host. */
  heal(): void {
    this.#switch.heal(this.number)
  }

  /** Takes the host's link down, as if its cable were unplugged. */
  unplug(): void {
    this.#switch.setPort(this.number, 'down')
  }

  plug(): void {
    this.#switch.setPort(this.number, 'up')
  }

  async stop(): Promise<void> {
    this.docker.dispose()
    await this.#halt()
    await removePodmanCgroups(join(this.dir, 'root'))
    await this.disk?.remove()
    rmSync(this.dir, { recursive: true, force: true, maxRetries: 20, retryDelay: 100 })
  }

  async #halt(): Promise<void> {
    const stopped = this.#machine?.stop()
    thawCgroups(cgroupParent(this.dir))
    await stopped
    await this.#engine?.exit()
    await removeCgroups(cgroupParent(this.dir))
  }

  get #booted(): Machine {
    if (this.#machine === undefined) throw new Error(`${this.name} has not booted`)
    return this.#machine
  }
}
