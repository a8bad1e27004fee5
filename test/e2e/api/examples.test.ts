import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SwarmState } from '../../../src/routes/schema/types.js'
import type { Usage } from '../../../src/routes/schema/usage.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { Dockerd } from '../../lib/engines/dockerd.js'
import { DocumentedProxy } from '../../lib/api/documented-proxy.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { Registry } from '../../lib/servers/registry.js'
import { Skepd } from '../../lib/cluster/skepd.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { startWebhook } from '../../lib/servers/webhook.js'
import {
  backupSession,
  operationsOf,
  play,
  terminal,
  words,
  type Replaced,
  type Run,
} from '../../lib/api/examples.js'
import { aMove } from '../../../src/routes/schema/examples/skep.js'

/** All swarm operations, ordered so that the objects that each example names already exist. */
const session = words(`
  SystemPing SystemPingHead SystemVersion SwarmInit SwarmUpdate SwarmInspect
  SwarmUnlockkey SystemInfo NodeList NodeInspect NodeUpdate
  SecretCreate SecretList SecretInspect SecretUpdate
  ConfigCreate ConfigList ConfigInspect ConfigUpdate
  NetworkCreate NetworkList NetworkInspect NetworkDiff ServiceCreate
  TaskList TaskInspect TaskLogs TaskExplain NodeDrainPlan Usage UsageHistory PrunePlan Prune
  ServiceUpdate ServiceList ServiceInspect
  ServiceLogs LogSearch CrashList ServiceHistory SwarmStatus SwarmWatch Doctor ServicePlan ServiceRollbackPlan
  ServiceRollback ServiceImageUpdatePlan ServiceImageUpdate ObjectUseList NodeUpdatePlan
  RebalancePlan Rebalance SystemEvents ServiceDeletePlan ServiceDelete
  VolumeCreate VolumeList VolumeInspect VolumeUpdate VolumeDeletePlan VolumeDelete
  NetworkDeletePlan SecretDeletePlan ConfigDeletePlan
  NetworkDelete NetworkPrune SecretDelete ConfigDelete StackPlan StackDeploy DeploymentInspect StackHistory StackLogs
  StackSpecsHistory DeploymentProgressWatch
  StackModel DeploymentWatch StackRollbackPlan StackRollback StackList StackInspect ServiceProgress
  ServiceStopPlan ServiceStartPlan ServiceRestartPlan StackStopPlan StackStartPlan StackRestartPlan
  ServiceStop ServiceStart ServiceRestart StackStop StackStart StackRestart
  StackCopyCreatePlan StackCopyCreate StackCopyInspect
  StackSpecsPlan StackSpecsDeploy StackDeletePlan StackDelete SwarmBackup SwarmRecover
  SwarmJoin NodeVolumeList VolumeMoveCreate VolumeMoveInspect VolumeMoveCancel
  OperationList OperationInspect OperationCancel NodeVolumeUse NodeVolumeForget
  NodeVolumeDeletePlan NodeVolumeDelete NodeDrain ServiceRun ServiceProbe Traffic Visitors PathCompare PathFind ImageStore ServiceDataList
  UserWhoami UserCreate UserList UserInvite DashboardProbe GrantUpdate GrantList ImageUploadInspect ImageUpload AuditList UserDelete KeyRotate KeyList
  StackVariableUpdate StackVariableList
  NotifyTest ProblemAcknowledge NodeDeletePlan NodeDelete SwarmLeave SwarmRestore SwarmUnlock
`)

/** The operations that need a real engine, in the order in which they run. */
const engineSession = words(`
  SystemAuth ImageCreate ImageList ImageInspect
  ContainerCreate ContainerStart ContainerList ContainerInspect
  NetworkCreate NetworkConnect NetworkDisconnect
  ContainerLogs ContainerAttach ContainerTop ContainerStats
  PutContainerArchive ContainerArchiveInfo ContainerArchive
  ContainerExec ExecStart ExecInspect
  ContainerUpdate ContainerPause ContainerUnpause ContainerStop ContainerRestart
  ContainerKill ContainerWait ContainerRename SystemDataUsage ContainerDelete
  ImageTag ImagePush ImageDelete ImageBuild ImageGet ImageLoad
  ContainerPrune ImagePrune VolumePrune
`)

test('the examples of the API work when they are pasted into a shell in their order', async (t) => {
  const cluster = await TestCluster.start(2)
  t.after(() => cluster.stop())
  const [one, two] = [cluster.node(1), cluster.node(2)]
  const operations = await operationsOf(one.skepd)
  assert.deepEqual(
    [...operations.keys()].sort(),
    [...new Set([...session, ...engineSession, ...backupSession])].sort(),
  )
  const run = await terminal(t, operations)
  const get = async (path: string) => (await one.skepd.request('GET', path)).json()
  const tasks = async () => (await get('/tasks')) as { readonly Status: { readonly State: string } }[]

  /** Setup that users would have done before they paste the example, by operation. */
  const before: Readonly<Record<string, () => Promise<unknown>>> = {
    NetworkList: () =>
      eventually('the allocator', async () =>
        JSON.stringify(await get('/networks/backend')).includes('vxlanid'),
      ),
    TaskList: () =>
      eventually('two running tasks', async () => {
        const running = (await tasks()).filter(({ Status }) => Status.State === 'running')
        return running.length === 2
      }),
    // The use of CPUs needs two samples.
    Usage: () =>
      eventually('the use of both tasks', async () => {
        const { tasks } = (await get('/skep/v1/usage?name=web')) as Usage
        return tasks.filter(({ nanoCpus }) => nanoCpus.used !== undefined).length === 2
      }),
    NetworkDeletePlan: () => eventually('the tasks to be gone', async () => (await tasks()).length === 0),
    UserInvite: () => skep(one, ['label', 'skep.ui.host=ops.example.org']),
    UserCreate: () => skep(one, ['label', 'skep.access.listen=:2376']),
    NotifyTest: async () => skep(one, ['label', `skep.notify=${(await startWebhook(t)).origin}`]),
    ImageStore: () => one.docker.ok('pull nginx:alpine'),
    VolumeUpdate: async () => {
      const ClusterVolumeSpec = { AccessMode: { Scope: 'single', Sharing: 'none', BlockVolume: {} } }
      const body = { Name: 'shared', Driver: 'csi', ClusterVolumeSpec }
      const created = await one.skepd.request('POST', '/volumes/create', { body })
      assert.equal(created.status, 201, created.text)
      // The failure changes the volume's version, so it must come before the example reads that.
      await eventually('the missing plugin', async () =>
        JSON.stringify(await get('/skep/v1/status')).includes('cannot create volume shared'),
      )
    },
    NodeVolumeList: async () => {
      await one.docker.ok('node update --availability active node-1')
      await one.docker.ok('node update --availability pause node-2')
      // The task is slow to stop, so that the move lasts until it is cancelled.
      const slow = '--container-label skep.sim.stop=1h --stop-grace-period 1h'
      await one.docker.ok(
        `service create -d --no-resolve-image --name db ${slow} --mount src=db_data,dst=/d postgres`,
      )
      await eventually('the record', async () =>
        JSON.stringify(await get('/skep/v1/volumes')).includes('"recorded":true'),
      )
      await one.docker.ok('node update --availability active node-2')
    },
    OperationList: () => skep(one, ['volume', 'move', 'db_data', 'node-2', '--detach']),
    ServiceRun: () =>
      one.docker.ok(
        'service create --no-resolve-image --name backup --mode replicated-job -l skep.cron=@yearly busybox',
      ),
    ServiceProbe: () =>
      one.docker.ok(
        'service create -d --no-resolve-image --name shop --replicas 0 -l skep.http=shop.example.org:80 nginx',
      ),
    NodeVolumeDeletePlan: () => one.docker.ok('volume create old_data'),
    NodeVolumeForget: () => one.docker.ok('node update --availability drain node-1'),
    NodeDeletePlan: () => skep(one, ['volume', 'forget', 'db_data']),
    ProblemAcknowledge: async () => {
      await two.skepd.request('POST', '/swarm/leave')
      await eventually('the node to be down', async () =>
        JSON.stringify(await get('/nodes')).includes('"State":"down"'),
      )
    },
  }
  const promisedTooMuch = await play(operations, session, async (id) => {
    await before[id]?.()
    return run(...(await callOf(id)))
  })
  assert.deepEqual(promisedTooMuch, {})

  async function callOf(id: string): Promise<Parameters<Run>> {
    if (id === 'ProblemAcknowledge') {
      const { problems } = (await get('/skep/v1/status')) as SwarmState
      return [one.skepd, id, ['3f9c1b7e20', problems[0]?.id ?? '']]
    }
    if (/^(Deployment|StackRollback)/.test(id)) {
      const { deploymentId } = (await get('/skep/v1/stacks/shop')) as { readonly deploymentId: string }
      return [one.skepd, id, [/shop\.\d\.\w+/g, deploymentId]]
    }
    if (id === 'OperationInspect' || id === 'OperationCancel') {
      const move = (await get('/skep/v1/volume-moves/db_data')) as { readonly id: string }
      return [one.skepd, id, [aMove.id, move.id]]
    }
    if (id === 'ImageUpload') {
      // The simulated engine takes only images without layers.
      const config = `${'0'.repeat(64)}.json`
      const files = `echo '{"rootfs":{"diff_ids":[]}}' >${config}; echo '[{"Config":"${config}","Layers":[]}]' >manifest.json`
      return [one.skepd, id, [/docker save .*/, `${files}; tar -cf image.tar ${config} manifest.json`]]
    }
    if (id !== 'SwarmJoin') return [one.skepd, id, ['0.0.0.0:2377', one.clusterAddr]]
    // The join example is the only one that needs values from another machine.
    const { JoinTokens } = (await get('/swarm')) as { readonly JoinTokens: { readonly Worker: string } }
    const manager: Replaced = ['192.0.2.10:2377', one.clusterAddr]
    return [two.skepd, id, ['0.0.0.0:2377', two.clusterAddr], manager, [/SWMTKN-[\w-]+/, JoinTokens.Worker]]
  }
})

test('the examples that need real containers work', { skip: needs('engine', 'registry') }, async (t) => {
  // Stands in for Docker Hub, and for the registry that the examples name.
  const dockerd = await Dockerd.start({ args: ['--registry-mirror', 'http://127.0.0.1:5000'] })
  t.after(() => dockerd.stop())
  const registry = await Registry.start(dockerd)
  t.after(() => registry.stop())
  const mirrored = `${registry.host}/library/busybox`
  await dockerd.importBusybox(`${mirrored}:latest`)
  const pushed = await dockerd.request('POST', `/images/${mirrored}/push?tag=latest`, {
    headers: { 'X-Registry-Auth': 'e30=' },
  })
  assert.doesNotMatch(pushed.text, /errorDetail/)
  await dockerd.request('DELETE', `/images/${mirrored}:latest`)

  const skepd = await Skepd.start({ engine: dockerd.host })
  t.after(() => skepd.stop())
  const spec = { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' }
  const init = await skepd.request('POST', '/swarm/init', { body: spec })
  assert.equal(init.status, 200, init.text)
  const operations = await operationsOf(skepd)
  const run = await terminal(t, operations)
  const proxy = await DocumentedProxy.start(skepd)
  t.after(() => proxy.stop())
  const promisedTooMuch = await play(operations, engineSession, async (id) => {
    const response = await run(proxy, id, [/registry\.example\.com/g, registry.host])
    // A failed pull, push or build also has status 200.
    assert.doesNotMatch(response, /errorDetail/, id)
    return response
  })
  assert.deepEqual(promisedTooMuch, {})
})
