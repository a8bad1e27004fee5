import { mkdtempSync, rmSync } from 'node:fs'
import { once } from 'node:events'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { WebSocket } from 'ws'
import {
  certificateIdentity,
  clientTlsOptions,
  joinTlsOptions,
  type KeyReadWriter,
  type NodeIdentity,
} from '../../../src/ca/index.js'
import type { IoEnv } from '../../../src/env/io.js'
import { newId } from '../../../src/env/id.js'
import type { Manager } from '../../../src/manager/manager.js'
import type { ManagerContext } from '../../../src/manager/part.js'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import { formatHostPort, type HostPort } from '../../../src/node/cluster-port/addresses.js'
import { joinCluster, type JoinTarget } from '../../../src/node/membership/certificates.js'
import { connectForCalls, managerPeer } from '../../../src/node/cluster-port/connect.js'
import { ClusterServer } from '../../../src/node/cluster-port/cluster-server.js'
import { bootstrapCluster, type Bootstrap } from '../../../src/node/setup/bootstrap.js'
import { planInit } from '../../../src/node/setup/init-request.js'
import { ManagerServer } from '../../../src/node/manager/manager-server.js'
import { openSocket } from '../../../src/node/cluster-port/open-socket.js'
import { joinRaft } from '../../../src/node/raft-store/raft-membership.js'
import { RaftStore } from '../../../src/node/raft-store/raft-store.js'
import { SwarmDirectory, type SavedNodeState } from '../../../src/node/membership/state-file.js'
import { eventually } from '../eventually.js'
import { joinRaftCall, probeCall } from '../../../src/wire/calls/manager-calls.js'
import { CallClient, handle } from '../../../src/wire/rpc/index.js'
import { looseCall, managersReplying } from '../fakes/calls.js'

const anyPort = '127.0.0.1:0'

type PortFeatures = Pick<ManagerContext, 'parts' | 'workerParts'>

/** Runs the managers of one swarm in this process, with real ports, Raft and stores, but without agents or engines. */
export class PortCluster {
  readonly #env: IoEnv
  readonly #features: PortFeatures
  readonly #root = mkdtempSync(join(tmpdir(), 'skep-port-'))
  readonly #closing: (() => Promise<void>)[] = []
  #leader: ManagerServer | undefined
  #directories = 0

  private constructor(env: IoEnv, features: PortFeatures) {
    this.#env = env
    this.#features = features
  }

  /** Creates a swarm with one manager. */
  static async found(
    env: IoEnv,
    features: PortFeatures = { parts: [], workerParts: [] },
  ): Promise<PortCluster> {
    const cluster = new PortCluster(env, features)
    const directory = cluster.#directory()
    const bootstrap = await bootstrapCluster(env, directory, planInit({ ListenAddr: anyPort }))
    cluster.#leader = await cluster.#start(directory, bootstrap.keys, bootstrap)
    await cluster.leader.ready()
    return cluster
  }

  /** The first manager. */
  get run(): ManagerServer {
    if (this.#leader === undefined) throw new Error('the cluster has no manager yet')
    return this.#leader
  }

  get leader(): Manager {
    return this.run.manager
  }

  get address(): HostPort {
    return this.run.ownAddress
  }

  /** Adds a follower, and waits until it votes. Until then, Raft may refuse another change of members. */
  async addManager(): Promise<ManagerServer> {
    const directory = this.#directory()
    const { keys } = await joinCluster(this.#env, directory, this.#target('manager'), neverAborted)
    const run = await this.#start(directory, keys)
    const { raftMemberId = '', advertiseAddr } = run.state
    const peer = new ClusterPeer(this.#env, this.address, keys)
    await joinRaft(
      this.#env,
      {
        memberId: raftMemberId,
        addr: advertiseAddr,
        isMember: () => run.isMemberAt(advertiseAddr),
        firstDelayMs: 0,
        managers: managersReplying((name, args) => peer.call(name, args)),
      },
      run.stopped,
    )
    await run.manager.ready()
    await eventually('the follower to vote', () => {
      const { members, lastIndex, commitIndex } = this.run.raftStore.raft.status()
      return commitIndex === lastIndex && members.every(({ kind }) => kind === 'voter')
    })
    return run
  }

  /** Joins a node with the token of `role`. The node gets a certificate, but runs nothing. */
  async join(role: 'worker' | 'manager', more: Pick<JoinTarget, 'witness'> = {}): Promise<ClusterPeer> {
    const target = { ...this.#target(role), ...more }
    const { keys } = await joinCluster(this.#env, this.#directory(), target, neverAborted)
    return new ClusterPeer(this.#env, this.address, keys)
  }

  /** Adds a node to Raft, although it will never respond. Returns its member ID. */
  async enrol(peer: ClusterPeer): Promise<string> {
    const { nodeId, clusterId } = peer.identity
    const server = new ClusterServer(this.#env, clusterId, peer.keys.credentials, {
      sockets: new Map(),
      calls: [handle(probeCall, () => ({ nodeId }))],
      getRole: ({ role }) => role,
    })
    this.#closing.push(() => server.close())
    const addr = formatHostPort(await server.listen({ host: '127.0.0.1', port: 0 }))
    const memberId = newId(this.#env)
    await peer.call(joinRaftCall.name, { memberId, addr, clusterVersion: latestClusterVersion })
    return memberId
  }

  /** A client without a certificate. */
  get stranger(): ClusterPeer {
    return new ClusterPeer(this.#env, this.address, undefined, this.leader.caServer.rootPem())
  }

  async close(): Promise<void> {
    for (const close of this.#closing.reverse()) await close()
    rmSync(this.#root, { recursive: true, force: true })
  }

  #target(role: 'worker' | 'manager'): JoinTarget {
    const [{ joinTokens } = { joinTokens: { worker: '', manager: '' } }] = this.leader.view.clusters.list()
    return {
      address: this.address,
      token: joinTokens[role],
      availability: 'active',
      state: { listenAddr: anyPort },
    }
  }

  #directory(): SwarmDirectory {
    const directory = new SwarmDirectory(this.#env.files, join(this.#root, String(++this.#directories)))
    directory.create()
    return directory
  }

  async #start(
    directory: SwarmDirectory,
    keys: KeyReadWriter,
    bootstrap?: Bootstrap,
  ): Promise<ManagerServer> {
    if (keys.dataKey === undefined) await keys.createDataKey(this.#env)
    if (bootstrap === undefined) await RaftStore.create(this.#env, directory, keys)
    const state: SavedNodeState = {
      listenAddr: anyPort,
      advertiseAddr: anyPort,
      dataPathAddr: '',
      localAddr: '',
      raftMemberId: newId(this.#env),
    }
    const run = await ManagerServer.start(this.#env, directory, {
      keys,
      identity: certificateIdentity(keys.certificate),
      state,
      ...this.#features,
      findLocalNetwork: () => Promise.resolve(undefined),
      onBound: (bound) => directory.writeState(bound),
      onRemoved: () => undefined,
      onUnsupported: () => undefined,
      onFatal: (error) => this.#env.crash(error),
      isAgentAlive: () => true,
      ...(bootstrap !== undefined && { bootstrap }),
    })
    this.#closing.push(() => run.stop())
    return run
  }
}

const neverAborted = new AbortController().signal

/** A test client of a manager's cluster port, with or without a node certificate. */
export class ClusterPeer {
  readonly #env: IoEnv
  readonly #address: HostPort
  readonly #keys: KeyReadWriter | undefined
  readonly #rootPem: string

  constructor(env: IoEnv, address: HostPort, keys?: KeyReadWriter, rootPem = '') {
    this.#env = env
    this.#address = address
    this.#keys = keys
    this.#rootPem = rootPem
  }

  /** Returns a client with the same credentials for another manager's port. */
  at({ ownAddress }: ManagerServer): ClusterPeer {
    return new ClusterPeer(this.#env, ownAddress, this.#keys, this.#rootPem)
  }

  get keys(): KeyReadWriter {
    if (this.#keys === undefined) throw new Error('it has no certificate')
    return this.#keys
  }

  get identity(): NodeIdentity {
    return certificateIdentity(this.keys.certificate)
  }

  /** @throws {Error} when the port refuses it. */
  open(path: string): Promise<WebSocket> {
    return openSocket(this.#env, this.#address, path, { tls: this.#tls(), timeoutMs: 5000 })
  }

  /** @throws {SwarmError} the manager's error. */
  async call(name: string, args: unknown): Promise<unknown> {
    const peer = managerPeer(this.#env, this.#address, { tls: this.#tls() })
    return new CallClient(this.#env).to(peer).call(looseCall(name), args)
  }

  /** Opens a tunnel that nobody has asked for, and returns the manager's response. */
  async offerTunnel(): Promise<string> {
    const socket = await connectForCalls(
      this.#env,
      this.#address,
      '/tunnel?a',
      { tls: this.#tls() },
      neverAborted,
    )
    return String(await once(socket, 'data').finally(() => socket.destroy()))
  }

  #tls() {
    return this.#keys === undefined ? joinTlsOptions(this.#rootPem) : clientTlsOptions(this.#keys.credentials)
  }
}
