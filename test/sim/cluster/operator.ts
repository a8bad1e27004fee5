import assert from 'node:assert/strict'
import type { StackSpec } from '../../../src/manager/control/interface.js'
import type { Manager } from '../../../src/manager/manager.js'
import { getCluster } from '../../../src/model/cluster/cluster-of.js'
import type { Cluster as ClusterObject } from '../../../src/model/objects.js'
import type { NodeSpec, ServiceSpec, SwarmSpec } from '../../../src/model/spec/index.js'
import { findOpenDeployment } from '../../../src/manager/policy/deployments.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import type { Build } from './builds.js'
import type { Cluster } from './cluster.js'
import { pluginName, writerName } from './csi-storage.js'
import { proxyName } from './discovery.js'
import { backupName, databaseName, volumeName, type Invariants } from './invariants.js'
import type { Machine } from './machine.js'
import { checkRepetition, deployAndPlanAgain, type Deployment } from './repeated-deployment.js'

type Role = 'manager' | 'worker'

const ListenAddr = '0.0.0.0:2377'
const second = 1e9
const impossible = 'node.hostname==nowhere'

/** The things that users do with a swarm. Each may be refused, or may get no response. */
export class Operator {
  readonly #cluster: Cluster
  readonly #invariants: Invariants
  /** The last deployment of each stack, if it is known to be in force. */
  readonly #deployments = new Map<string, Deployment>()
  #serial = 0

  constructor(cluster: Cluster, invariants: Invariants) {
    this.#cluster = cluster
    this.#invariants = invariants
  }

  async init(build: Build): Promise<void> {
    const { node, address } = await this.#newMachine(build)
    await node?.init({ ListenAddr, AdvertiseAddr: address })
  }

  /** @returns whether the node reported success. */
  async join(build: Build, role: Role | 'witness'): Promise<boolean> {
    const cluster = this.#cluster
    const managers = cluster.machines.filter(({ manager }) => manager && getCluster(manager.view))
    if (managers.length === 0) return false
    const { address, manager } = cluster.world.chance.pick(managers)
    const JoinToken = settingsOf(manager).joinTokens[role === 'worker' ? role : 'manager']
    const machine = await this.#newMachine(
      build,
      role === 'witness' ? { joinToken: JoinToken, manager: address } : undefined,
    )
    const { node } = machine
    if (node === undefined) return role === 'witness'
    const request = { ListenAddr, RemoteAddrs: [address], JoinToken }
    if ((await cluster.attempt(`join as ${role}`, () => node.join(request))) === undefined) return false
    const member = machine.manager?.members.find(node.status().nodeId ?? '')
    if (role === 'manager') assert.equal(member?.kind, 'voter', `${machine.name} has joined, but has no vote`)
    return true
  }

  /** Creates a config, after a check that the read before it shows all acknowledged writes. */
  async write(): Promise<void> {
    const Name = `write-${++this.#serial}`
    const checkRead = this.#invariants.beginRead()
    const outcome = await this.#cluster.call(Name, ({ view, control }) => {
      checkRead(view)
      return control.createConfig({ spec: { Name, Data: 'YQ==' } })
    })
    if (outcome === undefined) return
    this.#invariants.noteWrite(Name)
    this.#cluster.world.count('acknowledged writes')
  }

  /** Deploys a new revision, with other services, replicas and networks. Each service depends on the one before. */
  deployWeb(): Promise<unknown> {
    const { chance } = this.#cluster.world
    const Labels = { [stackLabel]: 'web' }
    const network = `web_net${chance.below(2)}`
    const names = ['web_a', 'web_b', 'web_c'].filter(() => chance.perMille(650))
    const services = names.map((Name) => ({
      ...this.#service(Name, Labels, chance.between(1, 4), { Networks: [{ Target: network }] }),
      EndpointSpec: { Ports: [{ TargetPort: 80 }] },
    }))
    const dependencies = names.slice(1).map((serviceName, at) => ({
      serviceName,
      dependsOn: names[at] ?? '',
      condition: 'started' as const,
      required: true,
      restart: true,
    }))
    return this.#deploy('web', {
      services,
      dependencies,
      networks: [{ Name: network, Driver: 'overlay', Labels }],
    })
  }

  /** A failed deployment holds its waiting services back, even after the cause is gone. So the user deploys again. */
  async repairFailedRelease(): Promise<void> {
    const view = this.#cluster.leader?.manager?.view
    if (view && findOpenDeployment(view, 'web')?.attempt.isHalted) await this.deployWeb()
  }

  deployDatabase(): Promise<unknown> {
    const Labels = { [stackLabel]: 'db' }
    const Mounts = [{ Type: 'volume', Source: volumeName, Target: '/data' }]
    const service = this.#service(databaseName, Labels, 1, { ContainerSpec: { Mounts } })
    return this.#deploy('db', {
      services: [{ ...service, UpdateConfig: { ...service.UpdateConfig, Order: 'stop-first' } }],
    })
  }

  deployProxy(): Promise<unknown> {
    const Labels = { [stackLabel]: 'proxy', 'skep.api': 'discover' }
    return this.#deploy('proxy', { services: [this.#service(proxyName, Labels, 2)] })
  }

  /** Deploys a job that reads the database's volume every minute. */
  deployBackup(): Promise<unknown> {
    const Labels = { [stackLabel]: 'backup', 'skep.cron': '* * * * *' }
    const Mounts = [{ Type: 'volume', Source: volumeName, Target: '/data' }]
    const ContainerSpec = {
      Image: 'app:1',
      Command: ['sleep', '3'],
      Env: [`REVISION=${++this.#serial}`],
      Mounts,
    }
    const job = { Name: backupName, Labels, Mode: { ReplicatedJob: {} }, TaskTemplate: { ContainerSpec } }
    return this.#deploy('backup', { services: [job] })
  }

  /** Deploys each stack once more, which must change nothing. The swarm must be at rest. */
  async repeatDeployments(): Promise<void> {
    await Promise.all(
      [...this.#deployments.values()].map((deployment) => checkRepetition(this.#cluster, deployment)),
    )
  }

  /** Starts an update whose tasks fit on no node. Only its deadline ends it. */
  stallUpdate(): Promise<unknown> {
    return this.#cluster.call('stall an update', async ({ view, control }) => {
      const service = view.services.list().find(({ spec }) => spec.Labels?.[stackLabel] === 'web')
      if (service === undefined) return
      this.#deployments.delete('web')
      const { id, version, spec: before } = service
      const spec = {
        ...before,
        Labels: { ...before.Labels, 'skep.update.deadline': '5s' },
        UpdateConfig: { ...before.UpdateConfig, FailureAction: 'pause' },
        TaskTemplate: { ...before.TaskTemplate, Placement: { Constraints: [impossible] } },
      }
      await control.updateService({ id, version, spec, registryAuthFrom: 'spec', rollback: 'none' })
    })
  }

  /** Deploys a new revision of the service with a cluster volume. The first call also creates the volume. */
  async deployWriter(): Promise<void> {
    if ((await this.#createClusterVolume(writerName)) === undefined) return
    const Mounts = [{ Type: 'cluster', Source: writerName, Target: '/data' }]
    const service = this.#service(writerName, { [stackLabel]: 'csi' }, 1, { ContainerSpec: { Mounts } })
    await this.#deploy('csi', { services: [service] })
  }

  /** Ends the drains of other nodes, and drains the node that has the writer's volume. */
  async moveWriter(): Promise<void> {
    const [volume] = this.#cluster.leader?.manager?.view.volumes.by('name', writerName) ?? []
    const [status] = volume?.publishStatus ?? []
    await this.tidy()
    if (status !== undefined) await this.updateNode(status.nodeId, { Availability: 'drain' })
  }

  /** Creates a cluster volume that no service uses, or removes it if it exists. */
  toggleSpareVolume(): Promise<unknown> {
    const isThere = this.#cluster.leader?.manager?.view.volumes.countBy('name', 'spare') === 1
    if (!isThere) return this.#createClusterVolume('spare')
    return this.#cluster.call('remove spare', ({ control }) =>
      control.removeVolume({ id: 'spare', force: false }),
    )
  }

  moveVolume({ name: to }: Machine): Promise<unknown> {
    return this.#cluster.call(`move to ${to}`, ({ control }) =>
      control.moveVolume({ name: volumeName, to, replace: true }),
    )
  }

  updateNode(id: string, change: NodeSpec): Promise<unknown> {
    return this.#cluster.call(`update node ${id} to ${JSON.stringify(change)}`, async ({ view, control }) => {
      const node = view.nodes.get(id)
      if (node !== undefined)
        await control.updateNode({ id, version: node.version, spec: { ...node.spec, ...change } })
    })
  }

  rotateRoot(): Promise<unknown> {
    return this.#updateSwarm('rotate the root', ({ CAConfig }) => ({
      CAConfig: { ...CAConfig, ForceRotate: ++this.#serial },
    }))
  }

  /** Switches autolock on or off, or replaces the unlock key. */
  changeAutolock(): Promise<unknown> {
    const AutoLockManagers = this.#cluster.world.chance.perMille(750)
    return this.#updateSwarm(
      `autolock ${AutoLockManagers}`,
      () => ({ EncryptionConfig: { AutoLockManagers } }),
      AutoLockManagers,
    )
  }

  /** Removes the nodes that have left, or whose join has failed, ends all drains, and repairs stalled updates. */
  async tidy(): Promise<void> {
    const cluster = this.#cluster
    for (const { name, node, hasFailedToJoin } of cluster.machines)
      if (hasFailedToJoin && node) await cluster.attempt(`${name} leaves`, () => node.leave(false))
    const stalled = cluster.leader?.manager?.view.services
      .list()
      .find(({ spec }) => spec.TaskTemplate?.Placement?.Constraints?.includes(impossible))
    if (stalled?.updateStatus?.state === 'paused') cluster.world.count('missed deadlines')
    if (stalled !== undefined && stalled.updateStatus?.state !== 'updating') await this.deployWeb()
    const present = new Set(cluster.machines.map(({ membership }) => membership?.identity.nodeId))
    const isKnown = cluster.machines.every(
      ({ node, membership }) => membership ?? node?.status().state === 'inactive',
    )
    for (const { id, spec, witness } of cluster.leader?.manager?.view.nodes.list() ?? []) {
      if (present.has(id)) {
        if (spec.Availability !== 'active' && witness !== true)
          await this.updateNode(id, { Availability: 'active' })
      } else if (isKnown && spec.Role === 'manager' && witness !== true)
        await this.updateNode(id, { Role: 'worker' })
      else if (isKnown)
        await cluster.call(`remove node ${id}`, ({ control }) => control.removeNode({ id, force: true }))
    }
  }

  async #newMachine(build: Build, witness?: Machine['witness']): Promise<Machine> {
    const machine = this.#cluster.add(build)
    machine.witness = witness
    this.#invariants.watchEngine(machine)
    await this.#cluster.start(machine)
    return machine
  }

  #createClusterVolume(Name: string): Promise<unknown> {
    const options = { Name, Driver: pluginName, ClusterVolumeSpec: { AccessMode: { MountVolume: {} } } }
    return this.#cluster.call(`create ${Name}`, async ({ view, control }) => {
      if (view.volumes.countBy('name', Name) === 0) await control.createVolume({ options })
    })
  }

  #service(
    Name: string,
    Labels: Record<string, string>,
    Replicas: number,
    template: ServiceSpec['TaskTemplate'] = {},
  ): ServiceSpec {
    const Order = this.#cluster.world.chance.pick(['start-first', 'stop-first'])
    return {
      Name,
      Labels,
      Mode: { Replicated: { Replicas } },
      UpdateConfig: { Parallelism: 1, Order, FailureAction: 'continue', Monitor: second },
      TaskTemplate: {
        ...template,
        ContainerSpec: { ...template.ContainerSpec, Image: 'app:1', Env: [`REVISION=${++this.#serial}`] },
        RestartPolicy: { Condition: 'any', Delay: second },
      },
    }
  }

  #deploy(name: string, objects: Partial<StackSpec>): Promise<unknown> {
    const stack = { networks: [], configs: [], secrets: [], services: [], dependencies: [], ...objects }
    const deployment = { name, stack, prune: true, dryRun: false }
    this.#deployments.delete(name)
    return this.#cluster.call(`deploy ${name}`, async (manager) => {
      await deployAndPlanAgain(manager, deployment)
      this.#deployments.set(name, deployment)
    })
  }

  #updateSwarm(
    name: string,
    change: (spec: SwarmSpec) => SwarmSpec,
    rotateManagerUnlockKey = false,
  ): Promise<unknown> {
    return this.#cluster.call(name, (manager) => {
      const { version, spec } = settingsOf(manager)
      const rotation = { rotateWorkerToken: false, rotateManagerToken: false, rotateManagerUnlockKey }
      return manager.control.updateSwarm({ version, spec: { ...spec, ...change(spec) }, ...rotation })
    })
  }
}

function settingsOf(manager: Manager | undefined): ClusterObject {
  const settings = manager && getCluster(manager.view)
  assert.ok(settings !== undefined, 'a manager that serves the API has no cluster object')
  return settings
}
