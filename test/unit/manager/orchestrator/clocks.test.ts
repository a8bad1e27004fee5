import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { Harness, ms, replicated, second, withImage } from '../../../sim/orchestrator/harness.js'

const hourMs = 3_600_000

/** Ways in which the managers' wall clocks can jump during a wait. */
const steps: Readonly<Record<string, (h: Harness) => void | Promise<void>>> = {
  'nothing happens': () => undefined,
  'the clock is set back': (h) => h.stepClock(-hourMs),
  'the clock is set forward': (h) => h.stepClock(hourMs),
  'another manager leads whose clock is behind': (h) => {
    h.stepClock(-hourMs, 'follower')
    return h.changeLeader()
  },
  'another manager leads whose clock is ahead': (h) => {
    h.stepClock(hourMs, 'follower')
    return h.changeLeader()
  },
}

for (const [what, step] of Object.entries(steps)) {
  test(`a restart comes after its delay when ${what}`, async () => {
    const h = new Harness()
    await h.addNodes(1)
    const TaskTemplate = { ContainerSpec: { Image: 'app:1' }, RestartPolicy: { Delay: 10 * second } }
    const id = await h.createService(replicated('web', 1, { TaskTemplate }))
    await h.until('running', () => h.running(id).length === 1)
    await h.report(h.running(id)[0]?.id ?? '', TaskState.Failed)
    await h.run(3000)
    await step(h)
    await h.run(6500)
    assert.equal(h.running(id).length, 0)
    await h.run(1500)
    assert.equal(h.running(id).length, 1)
    // The running task is a new one, not the old task restarted.
    assert.equal(h.tasks(id).length, 2)
    await h.stop()
  })

  test(`an update continues after its delay, and ends after its monitor period, when ${what}`, async () => {
    const h = new Harness()
    await h.addNodes(1)
    const UpdateConfig = { Parallelism: 1, Delay: 10 * second, Monitor: 5 * second }
    const id = await h.createService(replicated('web', 2, { UpdateConfig }))
    await h.until('running', () => h.running(id).length === 2)
    const updated = () => h.running(id).filter((task) => task.spec.ContainerSpec?.Image === 'app:2').length
    await h.updateService(id, withImage('app:2'))
    await h.until('the first to be updated', () => updated() === 1)
    await h.run(3000)
    await step(h)
    await h.run(6500)
    assert.equal(updated(), 1)
    await h.run(1500)
    assert.equal(updated(), 2)
    await h.run(1000)
    await step(h)
    await h.until('the end', () => h.service(id).updateStatus?.state === 'completed', 11_000)
    await h.stop()
  })

  test(`a failed update is rolled back when ${what}`, async () => {
    const h = new Harness()
    await h.addNodes(1)
    h.behaviours.set('app:2', { refuses: 'failed' })
    const UpdateConfig = { Parallelism: 1, FailureAction: 'rollback', Monitor: 500 * ms }
    const id = await h.createService(replicated('web', 1, { UpdateConfig }))
    await h.until('running', () => h.running(id).length === 1)
    await h.updateService(id, withImage('app:2'))
    await h.run(20)
    await step(h)
    await h.until(
      'the rollback',
      () => h.service(id).updateStatus?.state === 'rollback_completed' && h.running(id).length === 1,
      15_000,
    )
    await h.stop()
  })
}
