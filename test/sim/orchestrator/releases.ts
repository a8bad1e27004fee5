import assert from 'node:assert/strict'
import { createAllocatorLoop } from '../../../src/manager/allocator/allocator.js'
import { createControl } from '../../../src/manager/control/index.js'
import { createDataSearchLoop } from '../../../src/manager/data/search-loop.js'
import type { LoopFactory } from '../../../src/manager/loop/loop.js'
import { orchestratorLoops } from '../../../src/manager/orchestrator-loops.js'
import { createDependencyLoop } from '../../../src/manager/orchestrator/dependencies/dependency-loop.js'
import { createSchedulerLoop } from '../../../src/manager/scheduler/index.js'
import type { Service, Task } from '../../../src/model/objects.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { changeService } from '../../../src/manager/control/services/update.js'
import { Harness, ms, replicated, withImage, type Behaviour } from './harness.js'
import { SlotOracle } from './slot-oracle.js'

const badImages: Readonly<Record<string, Behaviour>> = {
  crashes: { endsAfterMs: 400 },
  exits: { refuses: 'failed' },
  hangs: { startMs: 1e9 },
  missing: { refuses: 'rejected' },
  'no-user': { refuses: 'start' },
  stalls: { pullMs: 1e9, pullError: 'the registry does not answer' },
  unplaceable: {},
  waits: {},
}

const workingImages: Readonly<Record<string, Behaviour>> = {
  app: {},
  'app-large': { pullMs: 6000 },
  'app-slow': { startMs: 2500, stopMs: 1500 },
}

export const imageOf = ({ spec }: Task): string => spec.ContainerSpec?.Image ?? ''

/** Returns a harness with the real scheduler and the bad images. The test itself decides about `waitsFor`. */
export function releaseHarness(seed: number, more: readonly LoopFactory[] = []): Harness {
  const loops = [
    ...orchestratorLoops.filter((loop) => loop !== createDependencyLoop),
    createAllocatorLoop,
    createSchedulerLoop,
    ...more,
  ]
  const h = new Harness({ seed, commitMs: 1 + (seed % 4), loops, placement: false })
  for (const [image, behaviour] of Object.entries(badImages)) h.behaviours.set(image, behaviour)
  return h
}

/** Updates the service to an image. `unplaceable` fits no node, and `waits` waits for a dependency. */
export function release(h: Harness, id: string, image: string): Promise<void> {
  const Resources = image.startsWith('unplaceable') ? { Reservations: { MemoryBytes: 2 ** 50 } } : {}
  return h.write((tx) => {
    const { spec: old, version } = tx.services.get(id) ?? assert.fail(id)
    const spec = {
      Name: old.Name,
      ...withImage(image)({ ...old, TaskTemplate: { ...old.TaskTemplate, Resources } }),
    }
    changeService(tx, { id, version, spec, registryAuthFrom: 'spec', rollback: 'none' })
    tx.update('services', id, { waitsFor: image.startsWith('waits') ? 'waits for migrate' : undefined })
  })
}

export const scaledTo =
  (Replicas: number) =>
  (spec: ServiceSpec): ServiceSpec => ({ ...spec, Mode: { Replicated: { Replicas } } })

type Choose = <T>(items: readonly T[]) => T

/** Returns a service with the image `app:1` that fits on `nodes` nodes, and the most replicas that do. */
function randomService(pick: Choose, nodes: number) {
  const isGlobal = pick([true, false, false, false])
  const volume = isGlobal ? '' : pick(['', '', 'data-{{.Task.Slot}}', 'uploads'])
  // Replicas with data cannot make room for each other.
  const hasHostPort = pick([true, false, false, false])
  const most = hasHostPort ? (volume === '' ? nodes : 1) : 5
  const config = {
    Parallelism: pick([1, 1, 1, 2, 0]),
    Order: pick(['stop-first', 'start-first']),
    Delay: pick([0, 0, 3000]) * ms,
    Monitor: pick([5000, 5000, 20_000]) * ms,
  }
  const spec = replicated('web', Math.min(most, pick([1, 2, 3, 3, 5])), {
    ...(isGlobal && { Mode: { Global: {} } }),
    Labels: volume === 'uploads' ? { 'skep.volume-copies': 'one' } : { 'skep.data': 'all' },
    UpdateConfig: { ...config, FailureAction: pick(['pause', 'pause', 'rollback', 'rollback', 'continue']) },
    RollbackConfig: config,
    EndpointSpec: { Ports: hasHostPort ? [{ PublishedPort: 80, TargetPort: 80, PublishMode: 'host' }] : [] },
    TaskTemplate: {
      ContainerSpec: {
        Image: 'app:1',
        Mounts: volume === '' ? [] : [{ Type: 'volume', Source: volume, Target: '/data' }],
      },
      RestartPolicy: { Delay: pick([500, 3000]) * ms },
    },
  })
  const protectsData = volume.includes('Slot') && config.Order === 'stop-first'
  return { spec, most, isGlobal, protectsData, report: volume === '' ? {} : { localMounts: [0] } }
}

/**
 * Plays working and broken releases among crashes, reboots, stops, restarts, drains, scaling, rollbacks and elections.
 * Then the slots must satisfy `SlotOracle` without a command. Last, a working release must repair all of them.
 * @param planted loops that add a fault.
 * @param kinds the kinds of broken releases.
 * @param isRash whether the user also rolls back to broken releases. Without that, a seed keeps its recorded history.
 */
export async function runReleases(
  seed: number,
  planted: readonly LoopFactory[] = [],
  kinds = Object.keys(badImages),
  isRash = false,
): Promise<void> {
  const oracle = new SlotOracle()
  const search = createDataSearchLoop(async (_, names) => names.map(() => ({ isLocal: true, exists: false })))
  const h = releaseHarness(seed, [oracle.loop, search, ...planted])
  const pick: Choose = (items) => items[h.env.randomInt(items.length)] ?? assert.fail('no items')
  const historyLimit = pick([0, 1, 5, 5, 5])
  await h.cluster(historyLimit)
  const nodes = await h.addNodes(pick([1, 3, 3]))
  const { spec, most, isGlobal, protectsData, report } = randomService(pick, nodes.length)
  oracle.protectsData = protectsData
  h.behaviours.set('app:1', report)
  const id = await h.createService(spec)

  // A pull that never ends could keep the last free host port from another slot. DESIGN.md names that price.
  const lacksPorts = !isGlobal && nodes.length > 1 && spec.EndpointSpec?.Ports?.length === 1
  const broken = kinds.filter((kind) => !lacksPorts || kind !== 'stalls')
  let tag = 1
  const releaseNext = async (kind: string) => {
    // No task may be left to show that the release has worked.
    if (historyLimit < 2 && kind in badImages && !h.service(id).good && h.running(id).length === 0) return
    const image = `${kind}:${++tag}`
    h.behaviours.set(image, { ...report, ...(badImages[kind] ?? workingImages[kind]) })
    await release(h, id, image)
  }
  const operate = (action: 'stop' | 'start' | 'restart') =>
    Promise.all([createControl(h.env, h.store).operateService({ id, action, dryRun: false }), h.run(20)])
  const scale = () => h.updateService(id, isGlobal ? (same) => same : scaledTo(1 + h.env.randomInt(most)))
  const crash = async () => {
    for (const task of h.running(id).slice(0, 1)) await h.fail([task])
  }
  // The check belongs in the write, because an automatic rollback may remove the previous spec just before it.
  const rollBack = (isWanted: (service: Service) => boolean = () => true) =>
    h.write((tx) => {
      const service = tx.services.get(id) ?? assert.fail(id)
      const { previousSpec, spec: now, version } = service
      if (previousSpec && isWanted(service))
        changeService(tx, { id, version, spec: now, registryAuthFrom: 'spec', rollback: 'previous' })
    })
  const pause = () => h.run(h.env.randomInt(pick([50, 300, 4000, 9000])))
  const events: Record<string, () => Promise<unknown>> = {
    'working release': () => releaseNext(pick(Object.keys(workingImages))),
    'broken release': () => releaseNext(pick(broken)),
    'broken release and scale': () => Promise.all([releaseNext(pick(broken)), scale()]),
    'working release, then a broken one': () =>
      releaseNext('app')
        .then(pause)
        .then(() => releaseNext(pick(broken))),
    'working release, and a reboot on its way': () =>
      releaseNext(pick(Object.keys(workingImages)))
        .then(() => h.run(h.env.randomInt(200)))
        .then(() => h.reboot(nodes)),
    'long outage': async () => {
      const node = pick(nodes)
      await h.setNodeState(node, 'down')
      await pause()
      await h.reboot([node])
      await h.setNodeState(node, 'ready')
    },
    'rollback to a revision': async () => {
      const worked = h.store.view.revisions
        .list()
        .filter((one) => one.spec.TaskTemplate?.ContainerSpec?.Image?.startsWith('app'))
      if (worked.length === 0) return
      const control = createControl(h.env, h.store)
      await Promise.all([
        control.rollbackService({ id, revision: pick(worked).number, dryRun: false }),
        h.run(20),
      ])
    },
    crash,
    reboot: () => h.reboot(nodes),
    'reboot of one node': () => h.reboot([pick(nodes)]),
    'stop and start': () =>
      operate('stop')
        .then(pause)
        .then(() => operate('start')),
    restart: () => operate('restart'),
    scale,
    'same spec': () => h.updateService(id, (same) => ({ ...same })),
    rollback: () => rollBack(({ good }) => good !== undefined),
    drain: () => h.setAvailability(pick(nodes), pick(['drain', 'active'])),
    outage: () => h.setNodeState(pick(nodes), pick(['down', 'ready'] as const)),
    election: () => h.changeLeader(h.env.randomInt(3)),
    ...(isRash && {
      'rollback to whatever came before': () => rollBack(),
      'broken release, and two rollbacks': async () => {
        await releaseNext(pick(broken))
        for (const _ of ['back', 'forth']) {
          await pause()
          await rollBack()
        }
      },
    }),
  }
  const played: string[] = []
  const story = () => `seed ${seed}: ${JSON.stringify(spec)}\n${played.join(', ')}\n${h.describe()}`
  await h.run(6000)
  for (let step = 0; step < 10; step++) {
    const [name, play] = pick(Object.entries(events))
    played.push(name)
    await play()
    await pause()
  }
  for (const node of nodes) {
    await h.setNodeState(node, 'ready')
    await h.setAvailability(node, 'active')
  }
  await h.run(10_000)
  if (pick([true, false])) await h.reboot(nodes)

  const slots = () => new Set(h.live(id).map(({ slot, nodeId }) => slot || nodeId))
  // An update may still be under way, so all slots need not serve at the same moment.
  let failing = oracle.listFailingSlots(h.tasks(id))
  for (let second = 0; second < 90 && (second < 20 || failing.length > 0); second++) {
    await h.run(1000)
    const now = oracle.listFailingSlots(h.tasks(id))
    failing = second < 20 ? now : failing.filter((slot) => now.includes(slot))
  }
  assert.deepEqual(failing, [], `slots ${failing.join()} do not serve in ${story()}`)
  const replicas = h.service(id).spec.Mode?.Replicated?.Replicas ?? nodes.length
  assert.equal(slots().size, replicas, `slots are missing in ${story()}`)

  await releaseNext('app')
  const isRepaired = () =>
    h.running(id).filter((task) => imageOf(task) === `app:${tag}`).length === replicas &&
    h.live(id).length === replicas &&
    (h.service(id).good ?? h.service(id).slotReleases) === undefined
  await h.until(`the repair of ${story()}\n`, isRepaired)
  const violations = [...h.violations, ...oracle.violations]
  assert.deepEqual(violations, [], `${violations[0]} in ${story()}`)
  await h.stop()
}
