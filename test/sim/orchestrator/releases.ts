import assert from 'node:assert/strict'
import { allocatorLoop } from '../../../src/manager/allocator/allocator.js'
import type { LoopFactory } from '../../../src/manager/loop/loop.js'
import { orchestratorLoops } from '../../../src/manager/orchestrator-loops.js'
import { dependencyLoop } from '../../../src/manager/orchestrator/dependencies/dependency-loop.js'
import { schedulerLoop } from '../../../src/manager/scheduler/index.js'
import type { Task } from '../../../src/model/objects.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { isRunning } from '../../../src/model/task-predicates.js'
import { TaskState } from '../../../src/model/task-state.js'
import { slotKey } from '../../../src/store/index-keys.js'
import { Harness, ms, replicated, withImage, type Behaviour } from './harness.js'

const badImages: Readonly<Record<string, Behaviour>> = {
  crashes: { endsAfterMs: 400 },
  exits: { refuses: 'failed' },
  hangs: { startMs: 1e9 },
  missing: { refuses: 'rejected' },
  'no-user': { refuses: 'start' },
  unplaceable: {},
  waits: {},
}

export const imageOf = ({ spec }: Task): string => spec.ContainerSpec?.Image ?? ''

/** Returns a harness with the real scheduler and the bad images. The test itself decides about `waitsFor`. */
export function releaseHarness(seed: number, more: readonly LoopFactory[] = []): Harness {
  const loops = [
    ...orchestratorLoops.filter((loop) => loop !== dependencyLoop),
    allocatorLoop,
    schedulerLoop,
    ...more,
  ]
  const h = new Harness({ seed, commitMs: 1 + (seed % 4), loops, placement: false })
  for (const [image, behaviour] of Object.entries(badImages)) h.behaviours.set(image, behaviour)
  return h
}

/** Updates the service to an image. `unplaceable` fits no node, and `waits` waits for a dependency. */
export async function release(h: Harness, id: string, image: string): Promise<void> {
  const waitFor = (waitsFor?: string) => h.write((tx) => void tx.update('services', id, { waitsFor }))
  if (image === 'waits') await waitFor('waits for migrate')
  const Resources = image === 'unplaceable' ? { Reservations: { MemoryBytes: 2 ** 50 } } : {}
  await h.updateService(id, (spec) =>
    withImage(image)({ ...spec, TaskTemplate: { ...spec.TaskTemplate, Resources } }),
  )
  if (image !== 'waits') await waitFor()
}

export const scaledTo =
  (Replicas: number) =>
  (spec: ServiceSpec): ServiceSpec => ({ ...spec, Mode: { Replicated: { Replicas } } })

/**
 * Plays bad releases among crashes, reboots, drains, scaling and elections. Then, without a command, each slot in which
 * no bad program has started must serve the good release. Last, a rollback or an update must repair all slots.
 * @param planted loops that add a fault.
 */
export async function runReleases(
  seed: number,
  planted: readonly LoopFactory[] = [],
  images = Object.keys(badImages),
): Promise<void> {
  const touched = new Set<string | undefined>()
  const witness: LoopFactory = () => ({
    name: 'witness',
    onChange({ table, after }) {
      if (table !== 'tasks' || after?.desiredState !== TaskState.Running || imageOf(after) === 'app:1') return
      if (after.status.failure === 'start' && !after.rollout?.admitted) touched.delete(slotKey(after))
      else if (after.status.state === TaskState.Ready) touched.add(slotKey(after))
    },
    tick: () => undefined,
  })
  const h = releaseHarness(seed, [witness, ...planted])
  const { env } = h
  const pick = <T>(items: readonly T[]): T => items[env.randomInt(items.length)] ?? assert.fail('no items')
  const historyLimit = pick([1, 5, 5])
  await h.cluster(historyLimit)
  const nodes = await h.addNodes(3)
  const isGlobal = env.randomInt(4) === 0
  const id = await h.createService(
    replicated('web', 1 + env.randomInt(5), {
      ...(isGlobal && { Mode: { Global: {} } }),
      UpdateConfig: {
        Parallelism: pick([1, 1, 2]),
        Order: pick(['stop-first', 'start-first']),
        FailureAction: pick(['pause', 'pause', 'rollback']),
      },
      TaskTemplate: { ContainerSpec: { Image: 'app:1' }, RestartPolicy: { Delay: pick([500, 3000]) * ms } },
    }),
  )
  const releaseBadImage = async () => {
    // A release counts as good if it is replaced while it runs in all slots, before its first crash.
    await h.until(
      'a crash',
      () =>
        !h.live(id).some(isRunning) || h.live(id).some((task) => imageOf(task) !== 'crashes' || task.restart),
    )
    // No task may be left to show that the release has worked. docs/updates.md states this limit.
    if (historyLimit === 1 && !h.service(id).good && !h.tasks(id).some(isRunning)) return
    await release(h, id, pick(images))
  }
  const kill = async (tasks: readonly Task[]) => {
    for (const { id: taskId } of tasks)
      if (h.tasks(id).some((task) => task.id === taskId && isRunning(task)))
        await h.report(taskId, TaskState.Failed)
  }
  const events = [
    releaseBadImage,
    () => kill(h.running(id).slice(0, 1)),
    () => kill(h.running(id)),
    () => h.updateService(id, isGlobal ? (spec) => spec : scaledTo(1 + env.randomInt(5))),
    () => h.updateService(id, (spec) => ({ ...spec })),
    () => h.setAvailability(pick(nodes), pick(['drain', 'active'])),
    () => h.setNodeState(pick(nodes), pick(['down', 'ready'] as const)),
    () => h.changeLeader(env.randomInt(3)),
  ]
  await h.run(6000)
  await releaseBadImage()
  for (let step = 0; step < 8; step++) {
    await h.run(env.randomInt(pick([200, 4000])))
    await pick(events)()
  }
  for (const node of nodes) {
    await h.setNodeState(node, 'ready')
    await h.setAvailability(node, 'active')
  }
  await h.run(20_000)
  assert.deepEqual(h.violations, [], `seed ${seed}: ${h.violations.join()}`)

  const slotsWith = (image: string) =>
    new Set(
      h
        .running(id)
        .filter((task) => imageOf(task) === image)
        .map(slotKey),
    )
  const replicas = h.service(id).spec.Mode?.Replicated?.Replicas ?? nodes.length
  const slots = new Set(h.live(id).map(slotKey))
  const harmed = [...slots].filter((key) => !touched.has(key) && !slotsWith('app:1').has(key))
  assert.equal(slots.size, replicas, `seed ${seed}\n${h.describe()}`)
  assert.deepEqual(harmed, [], `seed ${seed}: untouched slots lack the good release\n${h.describe()}`)

  const rollsBack = h.service(id).spec.TaskTemplate?.ContainerSpec?.Image !== 'app:1' && pick([true, false])
  await (rollsBack ? h.rollbackService(id) : release(h, id, 'app:2'))
  const isRepaired = () =>
    slotsWith(rollsBack ? 'app:1' : 'app:2').size === replicas &&
    h.live(id).length === replicas &&
    !h.service(id).good
  await h.until(`seed ${seed} to be repaired`, isRepaired)
  assert.deepEqual(h.violations, [], `seed ${seed}: ${h.violations.join()}`)
  await h.stop()
}
