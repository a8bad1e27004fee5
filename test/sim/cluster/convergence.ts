import { planSteps } from '../../../src/features/csi/manager/steps.js'
import type { Manager } from '../../../src/manager/manager.js'
import { getCluster } from '../../../src/model/cluster/cluster-of.js'
import { clusterVersion } from '../../../src/model/cluster/cluster-version.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { hasEnded } from '../../../src/model/volumes/volume-move.js'
import type { View } from '../../../src/store/schema.js'
import { taskIdLabel } from '../../../src/worker/executor/container-config.js'
import type { Cluster } from './cluster.js'
import { appliedIndexOf } from './invariants.js'
import type { Machine } from './machine.js'

/** Lists what a healthy cluster at rest would have finished. Empty when it has converged. */
export function unfinishedWork(cluster: Cluster): readonly string[] {
  const leader = cluster.leader?.manager
  if (leader === undefined) return ['no manager leads']
  return [
    ...cluster.machines.flatMap((machine) =>
      [...ofMachine(machine, leader)].map((text) => `${machine.name} ${text}`),
    ),
    ...ofSwarm(cluster, leader),
    ...ofServices(cluster, leader.view),
    ...ofClusterVolumes(cluster, leader.view),
  ]
}

function* ofMachine({ node, membership, manager }: Machine, leader: Manager): Generator<string> {
  const state = node?.status().state ?? 'active'
  if (state === 'inactive') return
  if (state !== 'active' || membership === undefined) {
    yield `is ${state}`
    return
  }
  const { nodeId, role } = membership.identity
  const stored = leader.view.nodes.get(nodeId)
  const { rootCa, unlockKey } = getCluster(leader.view) ?? {}
  if (stored?.status.state !== 'ready') {
    yield `is ${stored?.status.state ?? 'unknown to the leader'}`
    return
  }
  if (stored.spec.Role !== (role === 'worker' ? 'worker' : 'manager')) yield `still has the role ${role}`
  if (membership.keys.credentials.rootPem !== rootCa?.certPem) yield 'trusts an old root'
  const ownKey = membership.keys.unlockKey?.toString('base64')
  if (ownKey !== (role === 'manager' ? unlockKey : undefined)) yield 'has the wrong unlock key'
  if ((manager !== undefined) !== (role === 'manager'))
    yield `runs ${manager === undefined ? 'no' : 'a'} manager`
  if (manager !== undefined && appliedIndexOf(manager) !== appliedIndexOf(leader))
    yield 'is behind the leader'
  if (leader.members.has(nodeId) === (role === 'worker')) yield `has the role ${role}, but Raft disagrees`
}

function* ofSwarm(
  { machines }: Cluster,
  { view, members, rootRotationInProgress }: Manager,
): Generator<string> {
  for (const { addr, kind, active } of members.list())
    if (kind !== 'voter' || active === false)
      yield `the member ${addr} is ${active === false ? 'unreachable' : kind}`
  if (rootRotationInProgress) yield 'the root rotation has not ended'
  const supported = Math.min(
    ...machines.flatMap(({ manager, build }) => (manager ? build.clusterVersion : [])),
  )
  if (clusterVersion(view) !== supported)
    yield `the cluster version is ${clusterVersion(view)}, not ${supported}`
  for (const { stack, number, attempt } of view.deployments.list())
    if (attempt?.state === 'running') yield `deployment ${number} of ${stack} is running`
  for (const move of view.volumeMoves.list())
    if (!hasEnded(move)) yield `a volume move is ${move.state}: ${move.error ?? ''}`
    else if (move.recovery && move.recovery.step !== 'ended') yield `a restore is ${move.recovery.step}`
}

function* ofClusterVolumes({ storage }: Cluster, view: View): Generator<string> {
  for (const volume of view.volumes.list()) {
    const { spec, publishStatus = [] } = volume
    for (const { call, status } of planSteps(volume))
      yield `the leader must ${call} ${spec.Name}: ${(status ?? volume).error ?? ''}`
    const attachedTo = storage?.disks.get(spec.Name)?.attachedTo
    if (attachedTo !== publishStatus[0]?.pluginNodeId) yield `${spec.Name} is attached to ${attachedTo}`
  }
}

function* ofServices({ machines }: Cluster, view: View): Generator<string> {
  const running = view.tasks.list().filter(({ status }) => status.state === TaskState.Running)
  for (const { id, spec, updateStatus, cron } of view.services.list()) {
    if (cron?.run !== undefined) yield `${spec.Name} has not finished its run`
    if (cron !== undefined) continue
    const release = (template: typeof spec.TaskTemplate) =>
      [template?.ContainerSpec?.Image, template?.ContainerSpec?.Env].join()
    const own = running.filter((task) => task.serviceId === id)
    const waiting = view.tasks
      .list()
      .find((task) => task.serviceId === id && task.status.state < TaskState.Running)
    if (own.length !== spec.Mode?.Replicated?.Replicas)
      yield `${spec.Name} runs ${own.length} tasks: ${waiting?.status.err ?? waiting?.status.message ?? ''}`
    if (own.some((task) => release(task.spec) !== release(spec.TaskTemplate)))
      yield `${spec.Name} runs an old task`
    if (updateStatus?.state === 'updating') yield `${spec.Name} is updating`
  }
  const containers = machines
    .flatMap(({ engine }) => engine.containers())
    .filter(({ state }) => state === 'running')
  const taskIds = new Set(containers.map(({ spec }) => spec.labels[taskIdLabel]))
  if (containers.length !== running.length || running.some(({ id }) => !taskIds.has(id)))
    yield `${containers.length} containers run for ${running.length} running tasks`
}
