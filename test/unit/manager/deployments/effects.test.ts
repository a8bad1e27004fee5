import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Preview } from '../../../../src/manager/control/interface.js'
import { listEffectSentences } from '../../../../src/model/stacks/effects.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { servesAsDesired } from '../../../../src/model/tasks/task-predicates.js'
import { slotKey } from '../../../../src/store/index-keys.js'
import { once, succeeds } from '../orchestrator/shop.js'
import { openStack, service } from './stack.js'

type Stack = Awaited<ReturnType<typeof openStack>>

const replicas = (Replicas: number) => ({ Mode: { Replicated: { Replicas } } })
const port = (PublishedPort: number, PublishMode = 'ingress') => ({
  EndpointSpec: { Ports: [{ PublishedPort, TargetPort: 80, PublishMode }] },
})
const volume = (Source: string) => ({
  TaskTemplate: { ContainerSpec: { Mounts: [{ Type: 'volume', Source, Target: '/d' }] } },
})
const dryRun = { dryRun: true }
const texts = ({ effects = [] }: Preview) => effects.map((one) => listEffectSentences(one).join(' '))

/** Previews a change of the only service, carries it out with the real loops, and compares the two. */
async function mustComeTrue({ h }: Stack, what: string, change: (isDryRun: boolean) => Promise<Preview>) {
  const serving = () =>
    new Map(
      h.store.view.tasks
        .list()
        .filter(servesAsDesired)
        .map((task) => [slotKey(task), task.id]),
    )
  const before = serving()
  const {
    started = 0,
    restarted = 0,
    stopped = 0,
    downtime = 'none',
  } = (await change(true)).effects?.[0] ?? {}
  let wasDown = false
  const unwatch = h.store.watch(() => void (wasDown ||= before.size > 0 && serving().size === 0))
  await change(false)
  await h.run(12_000)
  unwatch()
  const after = serving()
  const common = [...after].filter(([slot]) => before.has(slot))
  assert.deepEqual(
    { what, started, restarted, stopped, downtime },
    {
      what,
      started: after.size - common.length,
      restarted: common.filter(([slot, id]) => before.get(slot) !== id).length,
      stopped: before.size - common.length,
      downtime: !wasDown ? 'none' : after.size > 0 ? 'temporary' : 'lasting',
    },
  )
}

const kinds: Readonly<Record<string, ServiceSpec>> = {
  'a plain service': {},
  'one that never restarts': once,
  'a global service': { Mode: { Global: {} } },
  'a global service with a host port': { Mode: { Global: {} }, ...port(80, 'host') },
  'one replica with a host port': { ...replicas(1), ...port(80, 'host') },
  'one replica with data and a host port': { ...replicas(1), ...port(80, 'host'), ...volume('data') },
}

for (const [kind, more] of Object.entries(kinds))
  test(`each preview comes true for ${kind}`, async (t) => {
    for (const [Order, nodes] of [
      ['stop-first', 2],
      ['start-first', 1],
      ['start-first', 2],
    ] as const)
      for (const Parallelism of more.EndpointSpec ? [1] : [0, 1, 2]) {
        const slow = { startMs: 1000 }
        const stack = await openStack(t, { 'web:1': slow, 'web:2': slow })
        if (nodes > 1) await stack.h.addNodes(1)
        const specs = (tag: number, count: number) => [
          service(`web:${tag}`, { UpdateConfig: { Order, Parallelism }, ...replicas(count), ...more }),
        ]
        await stack.deploy(specs(1, 1))
        const steps = [
          [2, 1],
          'restart',
          [1, 2],
          [2, 2],
          'restart',
          [2, 3],
          [1, 3],
          'stop',
          'start',
          [2, 1],
          'stop',
          [1, 2],
          [1, 0],
        ] as const
        for (const [at, step] of steps.entries())
          await mustComeTrue(stack, `${Order} by ${Parallelism} on ${nodes}, step ${at}`, (isDryRun) =>
            typeof step === 'string'
              ? stack.operate(step, 'web', isDryRun)
              : stack.begin(specs(step[0], step[1]), [], [], { dryRun: isDryRun }),
          )
      }
  })

test('a preview names the addresses, the dependents, the jobs and the data', async (t) => {
  const { deploy, begin, operate } = await openStack(t, { 'job:1': succeeds })
  const needs = [
    { serviceName: 'web', dependsOn: 'db', condition: 'started', required: true, restart: false },
  ] as const
  const db = (tag: number, source = 'data') => service(`db:${tag}`, { ...port(5432), ...volume(source) })
  const job = (tag: number) => service(`job:${tag}`, { Mode: { ReplicatedJob: {} } })
  const web = service('web:1', { ...port(8080), ...volume('') })
  assert.equal(await deploy([db(1), job(1), web], needs), 'done')
  assert.deepEqual(texts(await begin([db(1), job(1), web], needs, [], dryRun)), [])
  const down = 'db restarts 1 replica, and is down meanwhile. Unreachable meanwhile: port 5432/tcp.'
  assert.deepEqual(texts(await begin([db(2), job(2), web], needs, [], dryRun)), [
    `${down} web depends on it. Its data in /d stays.`,
    'job runs again.',
  ])
  const lost = 'It loses its files in /d, because no later task gets its anonymous volume.'
  assert.deepEqual(texts(await begin([db(1, 'other')], [], ['db:/d'], dryRun)), [
    `${down} It no longer uses its data in /d. The files are not deleted.`,
    `web stops. No longer reachable: port 8080/tcp. ${lost}`,
  ])
  assert.deepEqual(texts(await begin([db(1), service('renamed:1', port(8080))], [], [], dryRun)), [
    `web stops. Unreachable meanwhile: port 8080/tcp. ${lost}`,
  ])
  assert.equal(
    texts(await operate('stop', undefined, true))[0],
    'db stops. No longer reachable: port 5432/tcp. Its data in /d stays.',
  )
})

test('an overlap that Skep has chosen depends on memory, and is only for servers', async (t) => {
  const { h, deploy, begin } = await openStack(t)
  const specs = (tag: number) => [service(`web:${tag}`, { UpdateConfig: { Order: 'start-first' } })]
  const preview = async () => texts(await begin(specs(2), [], [], { ...dryRun, overlapsUpdates: false }))
  await deploy(specs(1))
  assert.deepEqual(await preview(), ['web restarts 1 replica without downtime, unless memory is short.'])
  const noted = h.store.update((tx) => {
    for (const { id, status } of tx.tasks.list())
      tx.update('tasks', id, { status: { ...status, portWait: { kind: 'timed-out' } } })
  })
  await Promise.all([noted, h.run(5)])
  assert.deepEqual(await preview(), ['web restarts 1 replica, and is down meanwhile.'])
})
