// A stack with a database, two jobs in a row and a web server comes back from a backup.
import assert from 'node:assert/strict'
import type { ContainerSpec, ServiceSpec } from '../../../src/model/spec/index.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { describeMove } from '../../../src/routes/local-volumes/index.js'
import { injectFault, history } from './failover-history.js'
import { image, labels, target, type FailoverShop } from './failover-shop.js'
import type { Machine } from './machine.js'

const replica = 'shop_db.1'
const replicated = { Replicated: { Replicas: 1 } }
type Mode = NonNullable<ServiceSpec['Mode']>

class Stack {
  /** The image of each container that has started. */
  readonly starts: string[] = []
  readonly #shop: FailoverShop
  readonly #jobMode: Mode

  constructor(shop: FailoverShop, jobMode: Mode = replicated) {
    this.#shop = shop
    this.#jobMode = jobMode
    for (const machine of shop.cluster.machines) this.watch(machine)
  }

  watch({ engine }: Machine): void {
    engine.onStart(({ spec }) => void this.starts.push(spec.image))
  }

  /** Replaces the shop's database by release 1 of the stack, and makes a backup. */
  async start(): Promise<this> {
    const shop = this.#shop
    await shop.manager.control.removeService({ id: 'db' })
    await shop.until('the end of db', () => shop.writers.length === 0)
    shop.allowEmptyStart()
    await this.deploy(1)
    await shop.manager.control.startBackup({ name: 'shop', check: false })
    await shop.wait(30_000)
    return this
  }

  async deploy(release: number, exitCode = 0): Promise<void> {
    const service = (name: string, Mode: Mode, container: ContainerSpec): ServiceSpec => ({
      Name: `shop_${name}`,
      Labels: { [stackLabel]: 'shop', ...(name === 'db' && labels) },
      Mode,
      TaskTemplate: {
        ContainerSpec: { Image: `${name}:${release}`, ...container },
        RestartPolicy: { Condition: name === 'db' ? 'any' : 'none' },
      },
    })
    const job = { Labels: { 'skep.sim.exit': `${exitCode}@2s` } }
    const Mounts = [{ Type: 'volume', Source: 'shop_data', Target: '/data' }]
    // The web server shares the volume, so it is lost with the database.
    const services = [
      service('db', replicated, { Image: image, Mounts }),
      service('migrate', this.#jobMode, job),
      service('seed', this.#jobMode, job),
      service('web', replicated, { Mounts }),
    ]
    const dependencies = services.slice(1).map(({ Name = '' }, at) => ({
      serviceName: Name,
      dependsOn: services[at]?.Name ?? '',
      condition: at === 0 ? ('healthy' as const) : ('completed' as const),
      required: true,
      restart: false,
    }))
    const stack = { services, dependencies, networks: [], configs: [], secrets: [] }
    await this.#shop.manager.control.deployStack({ name: 'shop', stack, prune: false, dryRun: false })
    await this.#shop.wait(40_000)
    assert.equal(this.starts.splice(0).at(-1), `${exitCode === 0 ? 'web' : 'migrate'}:${release}`)
  }

  /** @returns what has started until the last restore has reached this step. */
  async recovery(step = 'ended'): Promise<readonly string[]> {
    const last = () => this.#shop.moves.toSorted((a, b) => b.createdAtMs - a.createdAtMs)[0]
    await this.#shop.until(step, () => last()?.recovery?.step === step)
    await this.#shop.wait(15_000)
    return this.starts.splice(0)
  }

  /** Summarizes the state that a new deployment would change. */
  get record(): string {
    const { services, deployments, revisions } = this.#shop.manager.view
    return JSON.stringify([
      services.list().map(({ specVersion, updateStatus }) => [specVersion, updateStatus?.state]),
      deployments.list().map(({ number, attempt }) => [number, attempt?.state]),
      revisions.size,
    ])
  }
}

for (const mode of [replicated, { ReplicatedJob: {} }]) {
  for (const hasFailed of [false, true]) {
    const scene = `${Object.keys(mode).join()}${hasFailed ? ', after a failed release' : ''}`
    history(
      `a failover reruns the later jobs in order, in the release that worked (${scene})`,
      async (shop) => {
        const stack = await new Stack(shop, mode).start()
        await stack.deploy(2)
        if (hasFailed) await stack.deploy(3, 1)
        const { record } = stack
        shop.dataNode.losePower()
        assert.deepEqual(await stack.recovery(), [image, 'migrate:2', 'seed:2', 'web:2'])
        assert.equal(stack.record, record)
        await stack.deploy(4)
      },
    )
  }
}

history('a failover reruns no job whose work is in the backup', async (shop) => {
  const stack = await new Stack(shop).start()
  shop.dataNode.losePower()
  assert.deepEqual(await stack.recovery(), [image, 'web:1'])
})

for (const rerunsJobs of [false, true]) {
  history(
    `a restore by hand names the jobs, and ${rerunsJobs ? 'reruns them once on request' : 'leaves them'}`,
    async (shop) => {
      const stack = await new Stack(shop).start()
      await stack.deploy(2)
      const { id } = await shop.restore({ replica, rerunsJobs })
      assert.match(String(describeMove(shop.manager.view, id).warnings), /lacks the work of shop_migrate/)
      await shop.until('a start', () => stack.starts.includes(rerunsJobs ? 'migrate:2' : image))
      await injectFault(shop, 'kill', shop.cluster.leader ?? assert.fail())()
      const jobs = (await stack.recovery()).filter((one) => ![image, 'web:2'].includes(one))
      assert.deepEqual(jobs, rerunsJobs ? ['migrate:2', 'seed:2'] : [])
    },
  )
}

for (const isNewer of [false, true]) {
  history(
    `a rebuild from a state ${isNewer ? 'with later jobs reruns them' : 'without later jobs reruns none'}`,
    async (shop) => {
      const { bucket } = shop
      const stack = await new Stack(shop).start()
      if (isNewer) await stack.deploy(2)
      await shop.manager.control.setBackupTarget({ target })
      await shop.wait(20_000)
      const fresh = await shop.rebuild((machine) => stack.watch(machine))
      await shop.wait(150_000)
      await shop.restore({ replica })
      assert.deepEqual(await stack.recovery('deferred'), [
        image,
        ...(isNewer ? ['migrate:2', 'seed:2', 'web:2'] : ['web:1']),
      ])
      await shop.manager.control.setBackupTarget({ target, takesOver: true })
      await stack.recovery()
      assert.equal(bucket.published('stacks/shop').at(-1)?.machine, fresh.name)
    },
  )
}

for (const pending of ['nothing', 'a retry', 'a request'])
  history(`no backup overwrites a restored dump, with ${pending} pending`, async (shop) => {
    await shop.relabel({ 'skep.failover': '', 'skep.backup.before': 'dump', 'skep.backup.paths': 'all' })
    if (pending === 'a retry') {
      await shop.requestBackup()
      await shop.until('the failure of the dump', () => shop.job?.failure?.retryAtMs !== undefined)
    }
    await shop.restore()
    if (pending === 'a request') await shop.requestBackup()
    assert.equal(await shop.cluster.until(120_000, () => shop.job?.run !== undefined, 5), false)
    assert.equal(shop.moves[0]?.recovery?.step, 'ended')
    assert.match(
      shop.job?.failure?.error ?? '',
      pending === 'nothing' ? /^$/ : /could overwrite a restored dump/,
    )
  })

history('a restored dump pauses the schedule until a backup by hand', async (shop) => {
  const dump = { 'skep.failover': '', 'skep.backup.before': 'dump', 'skep.backup.paths': 'all' }
  const frequent = { ...dump, 'skep.backup': '* * * * *' }
  const runs = () => shop.cluster.until(120_000, () => shop.job?.run !== undefined, 5)
  await shop.relabel(dump)
  await shop.restore()
  await shop.until('the end', () => shop.moves[0]?.recovery?.step === 'ended')
  await shop.relabel(frequent)
  assert.equal(await runs(), false)
  assert.match(shop.problems('backup'), /could overwrite a restored dump/)

  // A simulated container cannot run the command.
  await shop.relabel({ 'skep.failover': '' })
  await shop.backUp()
  await shop.relabel(frequent)
  assert.equal(await runs(), true)
})
