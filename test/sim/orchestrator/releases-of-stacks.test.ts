// Random histories of a stack with a migration. The checks use only what a user sees: images, and the commands' results.
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { findLastWorkingDeployment } from '../../../src/manager/control/stack-history.js'
import { judgeReplicas, judgeService } from '../../../src/manager/deployments/service-verdict.js'
import { createdClusterMs, type Service } from '../../../src/model/objects.js'
import { seededRandom } from '../../lib/fakes/simulated-env.js'
import { openStack, service } from '../../unit/manager/deployments/stack.js'
import { fails, once, succeeds } from '../../unit/manager/orchestrator/shop.js'
import { seeds } from '../seeds.js'
import { imageOf } from './releases.js'

const needs = {
  serviceName: 'web',
  dependsOn: 'migrate',
  condition: 'completed',
  required: true,
  restart: false,
} as const
const fitsNoNode = service('gpu:1', {
  TaskTemplate: { Placement: { Constraints: ['node.labels.gpu==true'] } },
})
const getImage = ({ spec }: Service) => spec.TaskTemplate?.ContainerSpec?.Image ?? ''

async function play(t: TestContext, seed: number): Promise<void> {
  const random = seededRandom(seed)
  const pick = <T>(items: readonly T[]) =>
    items[Math.floor(random() * items.length)] ?? assert.fail('no items')
  const shop = await openStack(t)
  const { h, named } = shop
  const Replicas = pick([1, 1, 2])
  const UpdateConfig = { Parallelism: 1, Order: pick(['stop-first', 'start-first']) }
  const played: string[] = []
  const story = () => `${Replicas} ${UpdateConfig.Order}: ${played.join(', ')}\n${h.describe()}`
  const running = () => h.running(named('web').id)
  /** Since when the new tasks of an image crash after two seconds, in cluster time. */
  const brokenSinceMs = new Map<string, number>()
  /** The images whose migration has failed. */
  const unmigrated = new Set<string>()
  let tag = 0

  function breakImage(image: string): void {
    h.behaviours.set(image, { endsAfterMs: 2000 })
    if (!brokenSinceMs.has(image)) brokenSinceMs.set(image, h.store.clock.nowMs())
  }

  /** Waits as a command does, until its timeout. It must not report success for a task that is about to crash. */
  async function awaitResult(read: () => string): Promise<void> {
    for (let waitedMs = 0; waitedMs < 40_000 && read() === 'running'; waitedMs += 250) await h.run(250)
    for (const task of running()) {
      assert.ok(!unmigrated.has(imageOf(task)), `${imageOf(task)} runs without its migration in ${story()}`)
      const isDoomed = createdClusterMs(task) >= (brokenSinceMs.get(imageOf(task)) ?? Infinity)
      assert.ok(read() !== 'done' || !isDoomed, `a command succeeds with ${imageOf(task)} in ${story()}`)
    }
  }
  const awaitDeployment = () => awaitResult(() => shop.attempt().state)
  const awaitService = (judge: typeof judgeReplicas) =>
    awaitResult(() => judge(h.store.view, named('web'), h.store.clock.nowMs()).state)

  async function deploy(kind: 'works' | 'crashes' | 'stays open' | 'fails to migrate'): Promise<void> {
    const image = `web:${++tag}`
    h.behaviours.set(`migrate:${tag}`, kind === 'fails to migrate' ? fails : succeeds)
    if (kind === 'fails to migrate') unmigrated.add(image)
    if (kind === 'crashes') breakImage(image)
    const web = service(image, { Mode: { Replicated: { Replicas } }, UpdateConfig })
    const services = [service(`migrate:${tag}`, once), web, ...(kind === 'stays open' ? [fitsNoNode] : [])]
    await shop.begin(services, [needs], [], { rollsBack: true })
    await awaitDeployment()
  }

  async function rollBackStack(): Promise<void> {
    const rollbackTo = findLastWorkingDeployment(h.store.view, 'shop')
    const target = shop.history().find(({ number }) => number === rollbackTo)
    if (target === undefined) return
    if (pick([true, false])) breakImage(target.services.at(-1)?.TaskTemplate?.ContainerSpec?.Image ?? '')
    await shop.begin(target.services, target.dependencies, [], { rollsBack: true, rollbackTo: target.number })
    await awaitDeployment()
  }

  async function rollBackService(): Promise<void> {
    const { previousSpec, spec } = named('web')
    const image = previousSpec?.TaskTemplate?.ContainerSpec?.Image
    if (image === undefined || unmigrated.has(image)) return
    if (pick([true, false])) breakImage(image)
    await shop.update(spec, 'previous')
    await awaitService(judgeService)
  }

  /** Crashes a release that has served in all replicas for a while. */
  async function crashLate(): Promise<void> {
    const image = getImage(named('web'))
    const before = running()
    await h.run(pick([10_000, 70_000]))
    const steady = running().filter(
      (task) => imageOf(task) === image && before.some(({ id }) => id === task.id),
    )
    if (steady.length < Replicas || brokenSinceMs.has(image)) return
    for (let crashes = 0; crashes < 4; crashes++) {
      await h.fail(running())
      await h.run(1500)
    }
    await h.run(15_000)
    assert.deepEqual(running().map(imageOf), Array(Replicas).fill(image), story())
  }

  async function stopAndDeployCrash(): Promise<void> {
    const stopped = running()
    if (stopped.length < Replicas || stopped.some((task) => brokenSinceMs.has(imageOf(task)))) return
    await h.stopContainers(stopped)
    await deploy('crashes')
    await h.run(10_000)
    const answering = running().filter((task) => !task.status.isStopped && imageOf(task) !== `web:${tag}`)
    assert.deepEqual(answering.map(imageOf), [], `a stopped release is back in ${story()}`)
    await h.stopContainers(stopped, false)
  }

  async function editWaitingRelease(): Promise<void> {
    await deploy('fails to migrate')
    const { spec } = named('web')
    const ContainerSpec = { ...spec.TaskTemplate?.ContainerSpec, Env: ['LOG=debug'] }
    await shop.update({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } })
    await h.run(10_000)
    await awaitService(judgeService)
  }

  const events: Readonly<Record<string, () => Promise<unknown>>> = {
    'working release': () => deploy('works'),
    'crashing release': () => deploy('crashes'),
    'deployment that stays open': () => deploy('stays open'),
    'deployment that stays open, and late crashes': () => deploy('stays open').then(crashLate),
    'late crashes': crashLate,
    'rollback of the stack': rollBackStack,
    'rollback of the service': rollBackService,
    'docker stop, and a crashing release': stopAndDeployCrash,
    'edit of a waiting release': editWaitingRelease,
    restart: async () => {
      if (pick([true, false])) breakImage(getImage(named('web')))
      await shop.operate('restart', 'web')
      await awaitService(judgeReplicas)
    },
    reboot: () => h.reboot().then(() => h.run(10_000)),
    election: () => h.changeLeader(),
  }
  await deploy('works')
  for (let step = 0; step < 6; step++) {
    const [name, event] = pick(Object.entries(events))
    played.push(name)
    await event()
  }
  await deploy('works')
  const serving = running().filter(({ status }) => !status.isStopped)
  assert.deepEqual(
    [shop.attempt().state, ...serving.map(imageOf)],
    ['done', ...Array(Replicas).fill(`web:${tag}`)],
    story(),
  )
  assert.deepEqual(h.violations, [], story())
}

for (const seed of seeds(10, 300))
  test(`no command reports a false success, and Skep undoes no decision (seed ${seed})`, (t) => play(t, seed))
