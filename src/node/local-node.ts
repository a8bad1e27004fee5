import { existsSync } from 'node:fs'
import type { Duplex } from 'node:stream'
import { certificateIdentity, KeyReadWriter, parseUnlockKey } from '../ca/index.js'
import type { Env } from '../env/env.js'
import { SwarmError, errorText } from '../model/errors.js'
import type { StopScope } from '../model/node-absence.js'
import type { SwarmInitRequest, SwarmJoinRequest } from '../model/spec/index.js'
import type { Manager } from '../manager/manager.js'
import { defaultClusterPort, parseHostPort, resolveAddresses, type HostNames } from './addresses.js'
import type { Backup } from './backup/backup.js'
import type { BackupManifest } from './backup/format.js'
import type { ContainerAttachments } from './attachments/container-attachments.js'
import { lookUpNames } from './interfaces.js'
import { planJoin } from './join-request.js'
import { NodeRunner, type NodeRunnerOptions } from './node-runner.js'
import {
  mergeSettings,
  recovered,
  restoredAddresses,
  toNodeAddresses,
  type BackupRequest,
  type NodeAddresses,
  type Recovered,
  type RecoverRequest,
  type RestoreRequest,
} from './recovery.js'
import {
  alreadyInSwarmText,
  leaveRefusal,
  lockedText,
  noManagerText,
  type ManagerCounts,
} from './refusals.js'
import type { SwarmRun } from './swarm-run.js'

/**
 * This host's part in a swarm as users see and change it, from `docker swarm init` or `join` to `docker swarm leave`.
 * Decides which requests are allowed in the current state; a `NodeRunner` carries them out.
 * Behaviour and texts: moby daemon/cluster.
 */
export class LocalNode {
  readonly #env: Env
  readonly #options: NodeRunnerOptions
  readonly #runner: NodeRunner

  constructor(env: Env, options: NodeRunnerOptions) {
    this.#env = env
    this.#options = options
    this.#runner = new NodeRunner(env, options)
  }

  /** Takes up again what this node was part of when the daemon ended. Never throws: see `status`. */
  start(): Promise<void> {
    return this.#runner.exclusive(() => this.#runner.start())
  }

  /** An orderly end of the daemon: containers go on running. */
  stop(scope?: StopScope): Promise<void> {
    return this.#runner.exclusive(() => this.#runner.stop(scope))
  }

  settled(): Promise<void> {
    return this.#runner.settled()
  }

  status() {
    const { run, state, error } = this.#runner
    return {
      state,
      nodeId: run?.nodeId ?? '',
      nodeAddr: run === undefined ? '' : nodeAddr(run),
      error: error === '' ? (run?.awaits ?? '') : error,
      // Also while it starts: calls wait for it, and `docker stack deploy` would not even ask.
      controlAvailable: (state === 'active' || state === 'pending') && run?.isRaftMember === true,
      remoteManagers: run?.remoteManagers() ?? [],
      warnings: run?.warnings ?? [],
      ...(run !== undefined && { certificateExpiresMs: run.validity.expiresMs }),
    }
  }

  /** More facts than `status` has, for `skep doctor`. Undefined outside of a swarm. */
  get membership() {
    const { run } = this.#runner
    return (
      run && { validity: run.validity, listenAddr: run.state.listenAddr, isManager: run.role === 'manager' }
    )
  }

  /** For the state dump. */
  get diagnosis(): Readonly<Record<string, object>> {
    return { node: { ...this.status(), role: this.#runner.run?.role ?? '' }, ...this.#runner.run?.diagnosis }
  }

  /** @returns this node's ID. */
  init(request: SwarmInitRequest): Promise<string> {
    return this.#runner.exclusive(async () => {
      const isForced = request.ForceNewCluster === true && this.#options.directory.holdsCertificate
      if (!isForced) this.#mustBeInactive()
      const keys = isForced ? await this.#managerKeys() : undefined
      const { planInit } = await import('./manager-code.js')
      const plan = planInit(request)
      const addresses = await this.#resolveAddresses({
        listenAddr: request.ListenAddr ?? '',
        advertiseAddr: request.AdvertiseAddr ?? '',
        dataPathAddr: request.DataPathAddr ?? '',
      })
      if (keys === undefined) return (await this.#runner.found(plan, addresses)).nodeId
      const run = await this.#runner.leadAlone(keys, addresses)
      await mergeSettings(run, request, plan)
      return run.nodeId
    })
  }

  /**
   * Makes a cluster of its own out of what this manager has, for when the others are gone for good: CA, IDs and
   * all objects stay.
   * @throws {SwarmError} FailedPrecondition while the swarm has a leader, unless forced.
   */
  recover(request: RecoverRequest): Promise<Recovered> {
    return this.#runner.exclusive(async () => {
      const keys = await this.#managerKeys()
      if (!request.force && (await this.#hasLeader())) {
        throw new SwarmError(
          'FailedPrecondition',
          'This swarm has a leader, so it needs no recovery. To make this manager the only one anyway, use `--force`.',
        )
      }
      const { listenAddr, advertiseAddr } = request
      const before = this.#runner.run?.state ?? this.#options.directory.readState()
      const isMoved = listenAddr !== '' || advertiseAddr !== ''
      const addresses = isMoved
        ? await this.#resolveAddresses({
            listenAddr: listenAddr === '' ? (before?.listenAddr ?? '') : listenAddr,
            advertiseAddr,
            dataPathAddr: '',
          })
        : undefined
      return recovered(await this.#runner.leadAlone(keys, addresses))
    })
  }

  /**
   * Everything that this manager has, for `restore` on this or another machine.
   * @throws {SwarmError} Unknown without a leader, unless what is stale will do; InvalidArgument for a bad key.
   */
  async backup(request: BackupRequest): Promise<Backup> {
    const key = request.unlockKey === '' ? undefined : parseUnlockKey(request.unlockKey)
    if (!request.stale) await this.manager()
    return this.#mustRun().backup(key)
  }

  /**
   * Takes up the state of a backup as the only manager of its swarm, once it is unlocked.
   * @throws {SwarmError} Unavailable where this node is in a swarm; InvalidArgument for a damaged backup, or one
   *   whose addresses this machine has not.
   */
  async restore(archive: AsyncIterable<Uint8Array>, request: RestoreRequest): Promise<BackupManifest> {
    const restored = await this.#runner.exclusive(async () => {
      this.#mustBeInactive()
      const { unpackBackup } = await import('./manager-code.js')
      const { directory, interfaces } = this.#options
      directory.begin()
      try {
        const manifest = await unpackBackup(directory, archive)
        const state = directory.readState()
        if (state === undefined) throw new SwarmError('Internal', 'the backup holds no state')
        const desired = restoredAddresses(state, request, interfaces())
        directory.writeState({ ...state, ...(await this.#resolveAddresses(desired)) })
        directory.complete()
        await this.#runner.resume(undefined)
        return manifest
      } catch (error) {
        directory.wipe()
        throw error
      }
    })
    await this.#runner.untilActive()
    return restored
  }

  /** @throws {SwarmError} with Docker's text; also after 20 s, when the attempt goes on by itself. */
  join(request: SwarmJoinRequest): Promise<void> {
    return this.#runner.exclusive(async () => {
      this.#mustBeInactive()
      const { defaultAdvertiseAddr, interfaces } = this.#options
      const names = await this.#namesIn(request.AdvertiseAddr)
      await this.#runner.join(planJoin(request, defaultAdvertiseAddr, interfaces(), names))
    })
  }

  leave(force: boolean): Promise<void> {
    return this.#runner.exclusive(async () => {
      const { state, run } = this.#runner
      if (state === 'inactive') throw new SwarmError('Unavailable', 'This node is not part of a swarm')
      // A manager with damaged files may still be repaired.
      const hasDatabase = run === undefined && existsSync(this.#options.directory.managerDatabase)
      const isManager = state === 'locked' || run?.role === 'manager' || hasDatabase
      if (!force && isManager)
        throw new SwarmError('Unavailable', leaveRefusal(state, await this.#managerCounts()))
      await this.#runner.forget()
    })
  }

  /** Resolves when this node is active again, or after 20 s, when the start continues by itself. */
  async unlock(key: string): Promise<void> {
    await this.#runner.exclusive(async () => {
      if (this.#runner.state !== 'locked') {
        if (this.localManager() === undefined) throw this.#noManager()
        throw new SwarmError('AlreadyExists', 'swarm is not locked')
      }
      await this.#runner.unlock(parseUnlockKey(key))
    })
    // Not above: the node can be stopped or leave meanwhile.
    await this.#runner.untilActive()
  }

  /**
   * The manager on this node, when its replica shows all that was committed before the call.
   * @throws {SwarmError} Unavailable where there is none, Unknown without a leader.
   */
  async manager(): Promise<Manager> {
    const manager = this.localManager()
    if (manager === undefined) throw this.#noManager()
    if (manager.canRespondNow) return manager
    try {
      await manager.ready()
      await Promise.all([manager.readBarrier(), this.#runner.run?.refreshReachability()])
    } catch (error) {
      if (this.localManager() === manager) throw error
      // Meanwhile this node was demoted, or left the swarm.
      throw this.#noManager({ cause: error })
    }
    return manager
  }

  localManager(): Manager | undefined {
    return this.#runner.run?.manager
  }

  get attachments(): ContainerAttachments | undefined {
    return this.#runner.run?.attachments
  }

  /** A connection with another node's engine. @throws {SwarmError} Unavailable. */
  async connectToEngine(nodeId: string, purpose: string): Promise<Duplex> {
    return this.#mustRun().connectToEngine(nodeId, purpose)
  }

  async #managerCounts(): Promise<ManagerCounts | undefined> {
    const { run, state } = this.#runner
    if (run?.manager === undefined || state !== 'active') return undefined
    await run.refreshReachability()
    const all = run.manager.members.list().map(({ nodeId }) => run.manager?.members.statusOf(nodeId))
    const unreachable = all.filter((status) => status?.reachability === 'unreachable').length
    return { reachable: all.length - unreachable, unreachable }
  }

  #mustRun(): SwarmRun {
    if (this.#runner.run === undefined) throw this.#noManager()
    return this.#runner.run
  }

  #mustBeInactive(): void {
    if (this.#runner.state !== 'inactive') throw new SwarmError('Unavailable', alreadyInSwarmText)
  }

  #noManager(options?: ErrorOptions): SwarmError {
    return new SwarmError('Unavailable', noManagerText(this.#runner.state, this.#runner.run?.role), options)
  }

  async #resolveAddresses(desired: {
    readonly listenAddr: string
    readonly advertiseAddr: string
    readonly dataPathAddr: string
  }): Promise<NodeAddresses> {
    const { defaultAdvertiseAddr, interfaces } = this.#options
    const names = await this.#namesIn(desired.advertiseAddr)
    const resolved = resolveAddresses({ ...desired, defaultAdvertiseAddr }, interfaces(), names)
    return toNodeAddresses(resolved, desired.advertiseAddr)
  }

  #namesIn(advertiseAddr = ''): Promise<HostNames> {
    const { defaultAdvertiseAddr = '', interfaces } = this.#options
    return lookUpNames(this.#env, [advertiseAddr, defaultAdvertiseAddr], interfaces())
  }

  /** The keys of the manager that this node is or, where it could not be started, would be. */
  async #managerKeys(): Promise<KeyReadWriter> {
    const { run, state } = this.#runner
    if (state === 'locked') throw new SwarmError('Unavailable', lockedText)
    if (run !== undefined) {
      const isEmpty = run.manager === undefined || run.manager.view.clusters.size === 0
      if (isEmpty) throw new SwarmError('Unavailable', noManagerText('active', run.role))
      return run.keys
    }
    const loaded = await KeyReadWriter.load(this.#options.directory.certificates)
    switch (loaded.state) {
      case 'loaded':
        if (certificateIdentity(loaded.keys.certificate).role === 'manager') return loaded.keys
        throw new SwarmError('Unavailable', noManagerText('active', 'worker'))
      case 'missing':
        throw this.#noManager()
      case 'locked':
      case 'wrongKey':
        throw new SwarmError('Unavailable', lockedText)
      default:
        return loaded satisfies never
    }
  }

  async #hasLeader(): Promise<boolean> {
    try {
      await this.localManager()?.readBarrier()
      return this.localManager() !== undefined
    } catch (error) {
      this.#env.log.info({ err: errorText(error) }, 'the swarm has no leader')
      return false
    }
  }
}

/** The advertised address, or else the address that the node found by itself. */
function nodeAddr({ state, role }: SwarmRun): string {
  const advertised = parseHostPort(state.advertiseAddr, defaultClusterPort)?.host ?? ''
  return role === 'manager' && advertised !== '' && advertised !== '0.0.0.0' ? advertised : state.localAddr
}
