// Prepares the swarm state that skepd will start from, while Docker's swarm is still running. The state goes into a
// staging directory, which a later step of the migration renames into place.
import { KeyReadWriter, certificateIdentity } from '../../ca/index.js'
import { splitIntoChunks } from '../../env/chunks.js'
import { newId } from '../../env/id.js'
import type { IoEnv, NetworkInterface } from '../../env/io.js'
import { recordTask } from '../../manager/data/record-task.js'
import { replicaName } from '../../model/volumes/local-volumes.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { defaultClusterPort, formatHostPort, parseHostPort } from '../../node/cluster-port/addresses.js'
import { RaftStore } from '../../node/raft-store/raft-store.js'
import type { SavedNodeState, SwarmDirectory } from '../../node/membership/state-file.js'
import { ensureCopy } from '../../manager/data/copies.js'
import type { Store, Tx } from '../../store/store.js'
import type { DockerAddresses, DockerKeys } from '../docker-state/node-files.js'
import type { IdleData } from '../plan/idle-data.js'
import { importedTables, type ImportedObjects } from '../plan/objects.js'
import type { MigrationPlan } from '../protocol.js'

/** This host's identity in Docker's swarm: its keys and addresses. */
export interface DockerNode {
  readonly keys: DockerKeys
  readonly addresses: DockerAddresses
}

export interface SwarmContent {
  readonly objects: ImportedObjects
  readonly idle: readonly IdleData[]
}

const writesAtOnce = 500

/**
 * Writes this node's key, certificate and addresses to Skep's state directory. On the manager that bootstraps Skep's
 * swarm, it also writes an encrypted database with all objects (`content`). The other managers get them through Raft.
 */
export async function stageNode(
  env: IoEnv,
  directory: SwarmDirectory,
  { keys: { credentials, unlockKey }, addresses }: DockerNode,
  plan: MigrationPlan,
  content?: SwarmContent,
): Promise<void> {
  await env.files.remove(directory.path)
  await directory.begin()
  const keys = await KeyReadWriter.create(env.files, directory.certificates, credentials, {
    ...(unlockKey !== undefined && { unlockKey }),
  })
  const identity = certificateIdentity(keys.certificate)
  const state = {
    ...nodeState(identity.nodeId, addresses, plan, env.network.interfaces()),
    ...(content !== undefined && { raftMemberId: newId(env) }),
  }
  if (content !== undefined) {
    await keys.createDataKey(env)
    const ignore = () => undefined
    const options = { keys, identity, state, isBootstrapping: true, onRemoved: ignore, onUnsupported: ignore }
    const raftStore = await RaftStore.open(env, directory, {
      ...options,
      noteWitnessCheck: () => Promise.resolve(),
      onFatal: (error) => env.crash(error),
    })
    try {
      await awaitLeadership(raftStore)
      await writeToStore(raftStore.store, content)
    } finally {
      await raftStore.close()
    }
  }
  await directory.writeState(state)
  await directory.complete()
}

/** Converts Docker's address settings to Skep's node state. Workers may have no advertise address in Docker. */
export function nodeState(
  nodeId: string,
  docker: DockerAddresses,
  plan: MigrationPlan,
  interfaces: readonly NetworkInterface[],
): SavedNodeState {
  const findHost = (id: string) => plan.hosts.find((host) => host.nodeId === id)
  const listenAddr = docker.ListenAddr || `0.0.0.0:${defaultClusterPort}`
  const port = parseHostPort(listenAddr, defaultClusterPort)?.port ?? defaultClusterPort
  const host = findHost(nodeId)
  const addr = host?.addr ?? ''
  const managerAddr = host?.managerAddr ?? (docker.AdvertiseAddr || formatHostPort({ host: addr, port }))
  const advertised = parseHostPort(managerAddr, port)?.host ?? addr
  return {
    listenAddr,
    advertiseAddr: managerAddr,
    // Docker saves only the resolved address. Store its interface's name instead, so that skepd follows the interface
    // if the address changes.
    advertiseFrom: interfaces.find(({ addresses }) => addresses.includes(advertised))?.name ?? advertised,
    // By default, Docker sends overlay traffic to a node's advertised address, whereas Skep uses the address that the
    // managers see it connect from. If the two differ, set the advertised one explicitly to keep Docker's behaviour.
    dataPathAddr: docker.DataPathAddr || (advertised === addr ? '' : advertised),
    localAddr: docker.LocalAddr || addr,
    managers: [{ nodeId: plan.coordinatorId, addr: findHost(plan.coordinatorId)?.managerAddr ?? '' }],
  }
}

function awaitLeadership({ raft }: RaftStore): Promise<void> {
  return new Promise((resolve) => {
    raft.onLeadershipChange(({ isLeader }) => {
      if (isLeader) resolve()
    })
    if (raft.leadership.isLeader) resolve()
  })
}

/**
 * Imports Docker's objects into the store. Each gets its own transaction, because a single large config can nearly fill
 * a Raft entry.
 */
export async function writeToStore(store: Store, { objects, idle }: SwarmContent): Promise<void> {
  const writeEach = async <T>(items: readonly T[], write: (tx: Tx, item: T) => unknown) => {
    for (const chunk of splitIntoChunks(items, writesAtOnce))
      await Promise.all(chunk.map((item) => store.update((tx) => void write(tx, item))))
  }
  for (const table of importedTables)
    await writeEach<ImportedObjects[typeof table][number]>(objects[table], (tx, object) =>
      tx.create(table, object),
    )
  // Before any task starts under Skep, record which node holds each task's local data. If the first start then fails,
  // the replacement task goes to the same node.
  const started = store.view.tasks.list().filter(({ migrated, status }) => migrated ?? status.container)
  started.sort((a, b) => a.createdAtMs - b.createdAtMs)
  const latestByReplica = new Map(started.map((task) => [replicaName(task), task]))
  await writeEach([...latestByReplica.values()], (tx, task) =>
    recordTask(tx, { ...task, status: { ...task.status, state: TaskState.Running } }),
  )
  // Record where the data of idle services (such as those scaled to zero) is. Skip a volume that several nodes have,
  // because nothing shows which copy is right. The user must choose.
  await writeEach(idle, (tx, { service, volume, nodeIds: [nodeId, ...others] }) => {
    if (nodeId === undefined || others.length > 0) return
    const { id, users } = ensureCopy(tx, volume, nodeId)
    tx.update('localVolumes', id, { users: [...new Set([...users, `${service}.1`])] })
  })
}
