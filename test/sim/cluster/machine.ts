import type { Env } from '../../../src/env/env.js'
import type { Web } from '../../../src/env/web.js'
import type { IoEnv } from '../../../src/env/io.js'
import type { Logger } from '../../../src/env/log.js'
import { backupCalls } from '../../../src/features/backups/calls.js'
import type { Manager } from '../../../src/manager/manager.js'
import type { Node } from '../../../src/node/node.js'
import type { Membership } from '../../../src/node/membership/membership.js'
import type { Handler } from '../../../src/wire/rpc/index.js'
import type { WorkerPart } from '../../../src/worker/agent/part.js'
import { simulatedNetwork } from '../../../src/worker/agent/index.js'
import type { CsiPlugin } from '../../../src/features/csi/worker/plugin.js'
import { SimulatedEngine } from '../../../src/worker/engine/sim/engine.js'
import { SimWorld } from '../../../src/worker/engine/sim/world.js'
import type { Executor } from '../../../src/worker/executor/interface.js'
import { SimExecutor } from '../../../src/worker/executor/sim/executor.js'
import { written } from '../../lib/fakes/log-fields.js'
import type { SimulatedBucket } from './bucket.js'
import type { Build } from './builds.js'
import { SimulatedDisk } from './disk.js'
import { SimulatedHostTools } from './host-tools.js'
import type { SimulatedNetwork } from './network.js'
import type { Life, World } from './world.js'

export const dataRoot = '/data'
export const epochMs = Date.UTC(2026, 0, 1)
const never = new Promise<never>(() => undefined)

interface Process {
  readonly life: Life & { isAlive: boolean; isSuspended: boolean; readonly overdue: (() => void)[] }
  /** Undefined on a witness. */
  readonly node?: Node
  readonly env: Env
  membership(): Pick<Membership, 'identity' | 'keys'> | undefined
  stop(): Promise<void>
}

/** A host with a disk, a clock and a simulated engine. It runs a real node, or a real witness. */
export class Machine {
  readonly name: string
  readonly address: string
  readonly disk: SimulatedDisk
  readonly engine: SimWorld
  readonly tools: SimulatedHostTools
  /** The release that the next start runs. */
  build: Build
  clockErrorMs = 0
  /** Makes this machine a witness. */
  witness: { readonly joinToken: string; readonly manager: string } | undefined
  csiPlugin: CsiPlugin | undefined
  newExecutor = (): Executor => new SimExecutor(this.engine)
  newDataPath = () => simulatedNetwork
  bucket: SimulatedBucket | undefined
  /** Replaces the network's servers for this machine. */
  web: Web | undefined
  /** Stands in for the command of `skep.backup.before`, which a simulated container cannot run. */
  onCommand: (() => void) | undefined
  /** A loop survives an unexpected error, so only this shows the bug. */
  onLoopError: (error: unknown) => void = (error) => this.#world.fail(error)
  /** Called just before the process ends. */
  onEnding: () => void = () => undefined
  readonly #world: World
  readonly #network: SimulatedNetwork
  #process: Process | undefined

  constructor(
    world: World,
    network: SimulatedNetwork,
    { name, address }: Pick<Machine, 'name' | 'address'>,
    build: Build,
  ) {
    this.name = name
    this.address = address
    this.build = build
    this.#world = world
    this.#network = network
    this.disk = new SimulatedDisk(world)
    this.engine = new SimWorld(this.#env(this.#life()), {
      hostname: this.name,
      cpus: 4,
      memoryBytes: 8e9,
      eventLimit: 0,
    })
    this.tools = new SimulatedHostTools(this.engine.env, this.engine)
  }

  get isSuspended(): boolean {
    return this.#process?.life.isSuspended === true
  }

  get isRunning(): boolean {
    return this.#process !== undefined
  }

  /** A join continued in the background, and ended without a certificate. As in Docker, the node must leave then. */
  get hasFailedToJoin(): boolean {
    const hasCertificate = this.disk.has(`${dataRoot}/swarm/node-state.json`)
    return this.node?.status().state === 'error' && !hasCertificate
  }

  get process(): Pick<Process, 'node' | 'env'> | undefined {
    return this.#process
  }

  get node(): Node | undefined {
    return this.#process?.node
  }

  get env(): Env | undefined {
    return this.#process?.env
  }

  get manager(): Manager | undefined {
    return this.node?.localManager()
  }

  get membership(): ReturnType<Process['membership']> {
    return this.#process?.membership()
  }

  /** Resolves when the node has read its disk. */
  async start(): Promise<void> {
    if (this.#process !== undefined) return
    this.#world.trace(this.name, `starts cluster version ${this.build.clusterVersion}`)
    this.#network.dark.delete(this.address)
    const life = this.#life()
    const env: IoEnv = {
      ...this.#env(life),
      ...this.disk.mount(life),
      network: this.#network.attach(this.address, life),
      web: whileAlive(life, this.web ?? this.#network.web),
      crash: (error) => this.#world.fail(error),
    }
    await (this.witness === undefined ? this.#startNode(env, life) : this.#startWitness(env, life))
  }

  /** As `systemctl stop`. */
  async stop(): Promise<void> {
    const process = this.#process
    this.#world.trace(this.name, 'stops')
    await process?.stop()
    if (this.#process === process) this.kill()
  }

  /** As `kill -9`. Containers keep running. */
  kill(): void {
    if (this.#process === undefined) return
    this.onEnding()
    this.#world.trace(this.name, 'has ended')
    this.#process.life.isAlive = false
    this.#process = undefined
    this.#network.detach(this.address)
  }

  /** As `kill -STOP`. @returns what continues the process. */
  suspend(): () => void {
    const { life } = this.#process ?? { life: this.#life() }
    life.isSuspended = true
    return () => {
      life.isSuspended = false
      for (const fn of life.overdue.splice(0)) life.after(0, fn)
    }
  }

  losePower(): void {
    this.#world.trace(this.name, 'loses power')
    this.#network.dark.add(this.address)
    this.kill()
    this.disk.losePower()
    this.tools.killWatchdog()
    this.tools.paused.clear()
    for (const container of this.engine.containers())
      this.engine.remove(container, { force: true, volumes: false })
  }

  #startNode(env: IoEnv, life: Process['life']): Promise<void> {
    const { managerParts, csiOnWorker, backupsOnWorker, otherWorkerParts } = this.build
    const freezer = whileAlive(life, this.tools)
    const listPlugins = () => Promise.resolve(this.csiPlugin ? [whileAlive(life, this.csiPlugin)] : [])
    const node = new this.build.Node(env, {
      dataRoot,
      defaultAdvertiseAddr: undefined,
      parts: {
        worker: [
          (context) =>
            this.#withCommands(
              backupsOnWorker(context, {
                sandbox: this.bucket?.sandboxOn(this, env),
                freezer,
                watchdog: (changes) => freezer.watchdog(changes),
              }),
            ),
          (context) => csiOnWorker(context, listPlugins),
          ...otherWorkerParts,
        ],
        loadManager: () => Promise.resolve(managerParts),
      },
      host: {
        hostname: this.name,
        executor: whileAlive(life, this.newExecutor()),
        engine: whileAlive(life, new SimulatedEngine(env, this.engine)),
        findLocalNetwork: () => Promise.resolve(undefined),
        network: { ...this.newDataPath(), remove: () => Promise.resolve() },
        examine: () => Promise.resolve([]),
      },
    })
    this.#process = { life, env, node, membership: () => node.membership, stop: () => node.stop('daemon') }
    return node.start()
  }

  #withCommands(part: WorkerPart): WorkerPart {
    const replaced = (handler: Handler): Handler => ({
      call: handler.call,
      run: (request, context) => {
        if (handler.call !== backupCalls.prepare || this.onCommand === undefined)
          return handler.run(request, context)
        this.onCommand()
        return Promise.resolve({ reply: null })
      },
    })
    return { ...part, calls: (volumes) => (part.calls?.(volumes) ?? []).map(replaced) }
  }

  async #startWitness(env: IoEnv, life: Process['life']): Promise<void> {
    const process: Process = { life, env, membership: () => undefined, stop: () => Promise.resolve() }
    this.#process = process
    const directory = new this.build.WitnessDirectory(env.files, dataRoot)
    const flags = {
      joinToken: undefined,
      manager: undefined,
      listenAddr: undefined,
      advertiseAddr: undefined,
    }
    const membership = await this.build.admit(
      env,
      directory,
      { ...flags, ...this.witness },
      new AbortController().signal,
    )
    const witness = new this.build.WitnessRole(env, membership, {
      directory,
      description: { Hostname: this.name },
      onSession: () => undefined,
      onEnded: (error) => life.isAlive && this.#world.fail(error),
    })
    await witness.start()
    Object.assign(process, { membership: () => membership, stop: () => witness.stop() })
  }

  #life(): Process['life'] {
    const { clock } = this.#world
    const life: Process['life'] = {
      isAlive: true,
      isSuspended: false,
      overdue: [],
      after(delayMs, fn) {
        let isCancelled = false
        const run = () => life.isAlive && !isCancelled && fn()
        const cancel = clock.after(delayMs, () => (life.isSuspended ? life.overdue.push(run) : run()))
        return () => {
          isCancelled = true
          cancel()
        }
      },
      nowMs: () => epochMs + Math.floor(clock.nowMs) + this.clockErrorMs,
    }
    return life
  }

  #env(life: Life): Env {
    const { clock, chance } = this.#world
    const line = (level: string) => (fields: object, message: string) =>
      life.isAlive && this.#world.trace(this.name, `${level}: ${message}`, written(fields))
    const log: Logger = {
      debug: line('debug'),
      info: line('info'),
      warn: line('warn'),
      error: (fields: object, message: string) => {
        line('error')(fields, message)
        if (life.isAlive && 'loop' in fields && 'err' in fields) this.onLoopError(fields.err)
      },
      child: () => log,
    }
    return {
      nowMs: () => life.nowMs(),
      monotonicMs: () => clock.nowMs,
      // As `setTimeout`, it waits at least a millisecond.
      after: (delayMs, fn) => life.after(Math.max(1, delayMs), fn),
      defer: (fn) => void life.after(0, fn),
      randomInt: (bound) => chance.below(bound),
      randomBytes: (length) => Buffer.from(Array.from({ length }, () => chance.below(256))),
      log,
      measure: () => undefined,
    }
  }
}

/** The engine outlives a process. After its end, the process can no longer call the engine, and gets no responses. */
function whileAlive<T extends object>(life: Life, target: T): T {
  return new Proxy(target, {
    get(_, name) {
      const value: unknown = Reflect.get(target, name)
      if (name === 'proxy' && value instanceof Object) return whileAlive(life, value)
      if (typeof value !== 'function') return value
      return (...args: unknown[]) => {
        if (!life.isAlive && name !== 'controller') return never
        const result: unknown = Reflect.apply(value, target, args)
        if (result instanceof Promise)
          return Promise.allSettled([result]).then(() => (life.isAlive ? result : never))
        return name === 'controller' ? whileAlive(life, result as object) : result
      }
    },
  })
}
