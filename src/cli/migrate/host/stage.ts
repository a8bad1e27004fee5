// Writes the folder from which skepd will start, while Docker's swarm still runs.
import { dirname } from 'node:path'
import { KeyReadWriter, certificateIdentity } from '../../../ca/index.js'
import { chunksOf } from '../../../env/chunks.js'
import { groupBy } from '../../../env/group-by.js'
import { newId } from '../../../env/id.js'
import type { IoEnv } from '../../../env/io.js'
import { recordTask } from '../../../manager/orchestrator/local-data/records.js'
import { declaredDataMounts, isTemplate, userOf } from '../../../model/local-volumes.js'
import { TaskState } from '../../../model/task-state.js'
import { defaultClusterPort, formatHostPort, parseHostPort } from '../../../node/addresses.js'
import { Replica } from '../../../node/replica.js'
import type { SavedNodeState, SwarmDirectory } from '../../../node/state-file.js'
import { copiesOf, ensureCopy } from '../../../store/local-volumes.js'
import type { Store, Tx } from '../../../store/store.js'
import type { DockerAddresses, DockerKeys } from '../docker-state/node-files.js'
import { importedTables, type ImportedObjects } from '../plan/objects.js'
import type { Inventories, MigrationPlan } from '../protocol.js'

/** What makes this host a node of Docker's swarm. */
export interface DockerNode {
  readonly keys: DockerKeys
  readonly addresses: DockerAddresses
}

export interface SwarmContent {
  readonly objects: ImportedObjects
  readonly inventories: Inventories
}

const writesAtOnce = 500

/**
 * Gives Skep's folder this node's key, certificate and addresses. The founder's also gets a database with all objects,
 * encrypted like any manager's. The other managers get them from the founder.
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
    ...nodeState(identity.nodeId, addresses, plan),
    ...(content !== undefined && { raftMemberId: newId(env) }),
  }
  if (content !== undefined) {
    await keys.createDataKey(env)
    const ignore = () => undefined
    const options = { keys, identity, state, isBootstrapping: true, onRemoved: ignore, onUnsupported: ignore }
    const replica = await Replica.open(env, directory, options)
    try {
      await untilLeading(replica)
      await fill(replica.store, content)
    } finally {
      await replica.close()
    }
    await env.files.syncFolder(dirname(directory.managerDatabase))
  }
  await directory.writeState(state)
  await directory.complete()
}

/** Converts Docker's addresses. Only a manager must advertise one. */
export function nodeState(nodeId: string, docker: DockerAddresses, plan: MigrationPlan): SavedNodeState {
  const hostOf = (id: string) => plan.hosts.find((host) => host.nodeId === id)
  const listenAddr = docker.ListenAddr || `0.0.0.0:${defaultClusterPort}`
  const port = parseHostPort(listenAddr, defaultClusterPort)?.port ?? defaultClusterPort
  const { addr = '', managerAddr = docker.AdvertiseAddr || formatHostPort({ host: addr, port }) } =
    hostOf(nodeId) ?? {}
  const advertised = parseHostPort(managerAddr, port)?.host ?? addr
  return {
    listenAddr,
    advertiseAddr: managerAddr,
    // Docker sends container traffic to the advertised address. Skep would use the one that managers see.
    dataPathAddr: docker.DataPathAddr || (advertised === addr ? '' : advertised),
    localAddr: docker.LocalAddr || addr,
    managers: [{ nodeId: plan.coordinatorId, addr: hostOf(plan.coordinatorId)?.managerAddr ?? '' }],
  }
}

function untilLeading({ raft }: Replica): Promise<void> {
  return new Promise((resolve) => {
    raft.onLeadershipChange(({ isLeader }) => isLeader && resolve())
    if (raft.leadership.isLeader) resolve()
  })
}

/** Writes each object in a transaction of its own, because a log entry holds only about one large config. */
export async function fill(store: Store, { objects, inventories }: SwarmContent): Promise<void> {
  const writeEach = async <T>(items: readonly T[], write: (tx: Tx, item: T) => unknown) => {
    for (const chunk of chunksOf(items, writesAtOnce))
      await Promise.all(chunk.map((item) => store.update((tx) => void write(tx, item))))
  }
  for (const table of importedTables)
    await writeEach<ImportedObjects[typeof table][number]>(objects[table], (tx, object) =>
      tx.create(table, object),
    )
  // Records where data is before any task starts, so that a task whose first start fails stays with its data.
  const started = store.view.tasks.list().filter(({ migrated, status }) => migrated ?? status.container)
  const latest = [
    ...groupBy(
      started.sort((a, b) => a.createdAtMs - b.createdAtMs),
      userOf,
    ).values(),
  ]
  await writeEach(
    latest.flatMap((tasks) => tasks.slice(-1)),
    (tx, task) => recordTask(tx, { ...task, status: { ...task.status, state: TaskState.Running } }),
  )
  // No task shows where the volumes of a service without replicas are.
  const idle = store.view.services.list().filter(({ spec }) => spec.Mode?.Replicated?.Replicas === 0)
  const volumes = idle.flatMap(({ spec }) => declaredDataMounts(spec.TaskTemplate))
  await writeEach(volumes, (tx, volume) => {
    if (volume.type !== 'volume' || isTemplate(volume) || copiesOf(tx, volume).length > 0) return
    for (const [nodeId, { volumes: names }] of inventories)
      if (names.includes(volume.source)) ensureCopy(tx, volume, nodeId)
  })
}
