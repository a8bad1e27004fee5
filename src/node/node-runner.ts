import { KeyReadWriter } from '../ca/index.js'
import { inTime } from '../env/deadline.js'
import { sleep, type Env } from '../env/env.js'
import { newId } from '../env/id.js'
import { SerialQueue } from '../env/serial-queue.js'
import { SwarmError, errorText, hasCode } from '../model/errors.js'
import type { StopScope } from '../model/node-absence.js'
import { presentAddresses, type NetworkInterface } from './addresses.js'
import { joinCluster } from './certificates.js'
import { damagedFiles, missingFile } from './damage.js'
import type { InitPlan } from './init-request.js'
import type { JoinPlan } from './join-request.js'
import type { NodeAddresses } from './recovery.js'
import { joinTimeoutText, lockedText } from './refusals.js'
import type { SavedNodeState, SwarmDirectory } from './state-file.js'
import { SwarmRun, type Host } from './swarm-run.js'

export type LocalNodeState = 'inactive' | 'pending' | 'active' | 'error' | 'locked'

export interface NodeRunnerOptions {
  readonly directory: SwarmDirectory
  readonly host: Host
  readonly interfaces: () => readonly NetworkInterface[]
  readonly defaultAdvertiseAddr: string | undefined
}

const engineTimeoutMs = 10_000
/** How long a join is waited for. Behaviour: moby daemon/cluster, swarmConnectTimeout. */
const joinTimeoutMs = 20_000
/** Behaviour: moby daemon/cluster/noderunner.go: the wait before a start that failed is tried again doubles. */
const firstRetryMs = 200
const maxRetryMs = 30_000
/** Enough for a few elections. */
const settleTimeoutMs = 8000
const pollMs = 20

/**
 * Keeps this host what it is: in no swarm, or a member that runs, again after failures and restarts. Its methods
 * do as they are told, one at a time; whether it may be told so is for `LocalNode` to say.
 * Behaviour: moby daemon/cluster/noderunner.go.
 */
export class NodeRunner {
  readonly #env: Env
  readonly #options: NodeRunnerOptions
  #run: SwarmRun | undefined
  #state: LocalNodeState = 'inactive'
  #error = ''
  /** A join under way, which outlives the call. */
  #joining: { readonly abort: AbortController; readonly ended: Promise<unknown> } | undefined
  #cancelRetry: () => void = () => undefined
  #settleByMs = 0
  readonly #changes = new SerialQueue()

  constructor(env: Env, options: NodeRunnerOptions) {
    this.#env = env
    this.#options = options
  }

  get run(): SwarmRun | undefined {
    return this.#run
  }

  get state(): LocalNodeState {
    return this.#state
  }

  /** Why the state is `error` or `locked`; else empty. */
  get error(): string {
    return this.#error
  }

  /**
   * Waits while a member that has just started is `pending` and may soon be `active`. dockerd serves no API in that time,
   * so scripts that see `pending` conclude that the node has lost its swarm.
   */
  async settled(): Promise<void> {
    while (this.#state === 'pending' && !this.#run?.awaits && this.#env.monotonicMs() < this.#settleByMs) {
      await sleep(this.#env, pollMs)
    }
  }

  /** Runs `change` when those before it have ended. */
  exclusive<T>(change: () => Promise<T>): Promise<T> {
    return this.#changes.run(change)
  }

  /** Takes up what the directory holds. Never throws: see `state`. What is in the way may pass. */
  async start(unlockKey?: Buffer, retryMs = firstRetryMs): Promise<void> {
    try {
      await this.resume(unlockKey)
    } catch (error) {
      this.#failForNow(error, unlockKey, retryMs)
    }
  }

  /** Containers go on running. */
  async stop(scope?: StopScope): Promise<void> {
    this.#cancelRetry()
    await this.#endJoining()
    await this.#run?.stop(scope)
    this.#run = undefined
  }

  /**
   * Takes up what the directory holds: nothing, or a member that runs as soon as it is unlocked.
   * @throws {SwarmError} Unauthenticated for a wrong key; whatever keeps the member from starting.
   */
  async resume(unlockKey: Buffer | undefined): Promise<void> {
    const { directory } = this.#options
    if (directory.isIncomplete) {
      this.#env.log.warn(
        { path: directory.path },
        'an init, join or leave was interrupted; deleting its unfinished files',
      )
      directory.wipe()
      await this.#options.host.network.remove()
      return
    }
    directory.removeLeftovers()
    const known = directory.readState()
    if (known === undefined) {
      if (directory.holdsCertificate) throw directory.withoutState()
      return
    }
    const { interfaces, defaultAdvertiseAddr } = this.#options
    const state = presentAddresses(known, interfaces(), defaultAdvertiseAddr)
    if (state !== known) {
      const [from, to] = [known.advertiseAddr, state.advertiseAddr]
      this.#env.log.info({ from, to }, 'the address of this node has changed')
    }
    const loaded = await KeyReadWriter.load(directory.certificates, unlockKey).catch((error: unknown) => {
      throw damagedFiles(directory.certificates, error)
    })
    switch (loaded.state) {
      case 'missing':
        throw missingFile(loaded.path)
      case 'locked':
        this.#state = 'locked'
        this.#error = lockedText
        return
      case 'wrongKey':
        throw new SwarmError('Unauthenticated', 'swarm could not be unlocked: invalid key provided')
      case 'loaded': {
        this.#settleByMs = this.#env.monotonicMs() + settleTimeoutMs
        this.#state = 'pending'
        this.#error = ''
        const run = await this.#startRun(loaded.keys, state)
        this.#run = run
        // Managers may be gone for long; the daemon answers meanwhile.
        void this.#untilReady(run, undefined)
        return
      }
      default:
        return loaded satisfies never
    }
  }

  /** @throws {SwarmError} Unauthenticated for a wrong key; Unknown when the member does not start, which goes on. */
  async unlock(unlockKey: Buffer): Promise<void> {
    try {
      await this.resume(unlockKey)
    } catch (error) {
      if (hasCode(error, 'Unauthenticated')) throw error
      this.#failForNow(error, unlockKey)
      throw new SwarmError('Unknown', `swarm component could not be started: ${errorText(error)}`, {
        cause: error,
      })
    }
  }

  /**
   * Waits until a member that was started is active. Gives up after 20 s: a majority of the managers may still be
   * locked.
   */
  async untilActive(): Promise<void> {
    if (this.#run !== undefined)
      await inTime(this.#env, joinTimeoutMs, this.#untilReady(this.#run, undefined))
  }

  /** Makes a new swarm, whole or not at all. Resolves when this node is a ready member of it. */
  async found(plan: InitPlan, addresses: NodeAddresses): Promise<SwarmRun> {
    const { bootstrapCluster } = await import('./manager-code.js')
    const { directory, host } = this.#options
    directory.begin()
    let run: SwarmRun | undefined
    try {
      const bootstrap = await bootstrapCluster(this.#env, directory, plan)
      run = await SwarmRun.start(this.#env, host, directory, {
        keys: bootstrap.keys,
        state: { ...addresses, raftMemberId: newId(this.#env) },
        bootstrap,
        interfaces: this.#options.interfaces,
        onRemoved: (reason) => this.#onRemoved(reason),
        onUnsupported: (error) => this.#onUnsupported(error),
      })
      // From here on the cluster is on disk.
      await run.manager?.ready()
    } catch (error) {
      await run?.stop()
      directory.wipe()
      throw error
    }
    directory.complete()
    this.#run = run
    await this.#isUp(run)
    return run
  }

  /**
   * Starts this manager again, as the only one. Nothing has happened when the keys or addresses were wrong; from
   * here on each start goes on with it, until it is done.
   */
  async leadAlone(keys: KeyReadWriter, addresses: NodeAddresses | undefined): Promise<SwarmRun> {
    const { directory } = this.#options
    const before = this.#run?.state ?? directory.readState()
    const known: SavedNodeState | undefined = before === undefined ? addresses : { ...before, ...addresses }
    if (known === undefined)
      throw new SwarmError(
        'FailedPrecondition',
        `${directory.path} has no node-state.json: set --advertise-addr and --listen-addr`,
      )
    const { managers: _former, ...state } = { raftMemberId: newId(this.#env), ...known, newCluster: true }
    await this.stop()
    this.#state = 'pending'
    this.#error = ''
    let run: SwarmRun
    try {
      run = await this.#startRun(keys, state)
    } catch (error) {
      this.#failForNow(error, keys.unlockKey)
      throw error
    }
    this.#run = run
    await run.manager?.ready()
    await this.#isUp(run)
    return run
  }

  /**
   * Waits 20 s at most for the managers to take this node in; after that the attempt goes on by itself.
   * @throws {SwarmError} with Docker's text.
   */
  async join(plan: JoinPlan): Promise<void> {
    this.#options.directory.begin()
    const abort = new AbortController()
    this.#state = 'pending'
    const joined = this.#join(plan, abort.signal)
    // After the call has ended, `state` tells the outcome.
    const ended = joined.catch(() => undefined)
    this.#joining = { abort, ended }
    try {
      await this.#within(joinTimeoutMs, joined)
    } catch (error) {
      if (error !== joinTimeout) {
        await this.forget()
        throw error
      }
      joined.catch((late: unknown) => {
        if (!abort.signal.aborted) this.#fail(late)
      })
      throw new SwarmError('Unavailable', joinTimeoutText)
    }
  }

  /** Leaves nothing of the swarm on this node. */
  async forget(): Promise<void> {
    this.#cancelRetry()
    await this.#endJoining()
    await this.#leave(this.#run)
    this.#run = undefined
    this.#options.directory.wipe()
    this.#state = 'inactive'
    this.#error = ''
  }

  async #leave(run: SwarmRun | undefined): Promise<void> {
    await run?.leave()
    const { executor, network } = this.#options.host
    // A node can leave its swarm even if the engine is away or hangs.
    const removed = Promise.resolve(executor.removeNetworks?.()).then(() => true)
    const outcome = await inTime(this.#env, engineTimeoutMs, removed).catch(errorText)
    if (outcome !== true)
      this.#env.log.warn(
        { err: outcome ?? 'the engine is slow to answer' },
        'could not remove the networks of the swarm from the engine',
      )
    await network.remove()
  }

  async #join(plan: JoinPlan, signal: AbortSignal): Promise<void> {
    const { directory } = this.#options
    const { keys, localAddress, managers } = await joinCluster(this.#env, directory, plan, signal)
    signal.throwIfAborted()
    const { localAddr } = plan.state
    const state = {
      ...plan.state,
      localAddr: localAddr === '' ? localAddress : localAddr,
      managers: [...managers],
    }
    // From here on a restart goes on with it.
    directory.writeState(state)
    directory.complete()
    this.#run = await this.#startRun(keys, state)
    await this.#untilReady(this.#run, signal)
  }

  async #endJoining(): Promise<void> {
    this.#joining?.abort.abort(new Error('the node leaves'))
    await this.#joining?.ended
    this.#joining = undefined
  }

  #startRun(keys: KeyReadWriter, state: SwarmRun['state']): Promise<SwarmRun> {
    const { directory, host } = this.#options
    return SwarmRun.start(this.#env, host, directory, {
      keys,
      state,
      interfaces: this.#options.interfaces,
      onRemoved: (reason) => this.#onRemoved(reason),
      onUnsupported: (error) => this.#onUnsupported(error),
    })
  }

  /** As with Docker, a call ends when the node itself is a ready member of its swarm. */
  async #isUp(run: SwarmRun): Promise<void> {
    this.#state = 'active'
    this.#error = ''
    await this.#within(joinTimeoutMs, run.registered).catch((error: unknown) =>
      this.#env.log.warn({ err: errorText(error) }, 'this node has no session with its own manager yet'),
    )
  }

  async #untilReady(run: SwarmRun, signal: AbortSignal | undefined): Promise<void> {
    const aborted = new Promise<never>((_resolve, reject) => {
      signal?.addEventListener('abort', () => reject(signal.reason as Error), { once: true })
    })
    await Promise.race([run.registered, aborted])
    // Without a signal nobody waits: requests wait for the manager by themselves.
    if (signal !== undefined) {
      await Promise.race([run.manager?.ready(), aborted])
      // Users stop another manager as soon as the join returns.
      while (run.awaitsVote) await sleep(this.#env, pollMs, signal)
    }
    if (this.#run === run && this.#state === 'pending') this.#state = 'active'
  }

  /** Other nodes took its place: its containers go, and it stays so until somebody makes it leave. */
  #onRemoved(reason: string): void {
    const run = this.#run
    if (run === undefined || this.#state === 'error') return
    this.#fail(new SwarmError('PermissionDenied', reason))
    this.exclusive(() => this.#leave(run)).catch((error: unknown) => {
      this.#env.log.error(
        { err: errorText(error) },
        'could not delete the containers and files of the former swarm',
      )
    })
  }

  /** Neither a crash nor a retry would help. The node keeps its tasks, and `docker info` shows the reason. */
  #onUnsupported(error: Error): void {
    if (this.#error !== error.message) this.#fail(error)
    this.exclusive(async () => this.#run?.suspendManager()).catch((failure: unknown) => {
      this.#env.log.error({ err: errorText(failure) }, 'could not stop the manager')
    })
  }

  #fail(error: unknown): void {
    this.#state = 'error'
    this.#error = errorText(error)
    this.#env.log.error({ err: this.#error }, 'this node could not start as a member of its swarm')
  }

  /** Retries, because the cause (port in use, address not yet assigned) may be temporary. */
  #failForNow(error: unknown, unlockKey: Buffer | undefined, retryMs = firstRetryMs): void {
    this.#fail(error)
    this.#cancelRetry = this.#env.after(retryMs, () => {
      void this.exclusive(async () => {
        if (this.#state !== 'error' || this.#run !== undefined) return
        await this.start(unlockKey, Math.min(2 * retryMs, maxRetryMs))
      })
    })
  }

  /** @throws `joinTimeout`, or what `work` throws. */
  #within(timeoutMs: number, work: Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      const cancel = this.#env.after(timeoutMs, () => reject(joinTimeout))
      work.then(resolve, reject).finally(cancel)
    })
  }
}

const joinTimeout = new Error(joinTimeoutText)
