import assert from 'node:assert/strict'
import { test } from 'node:test'
import { trimAtRest } from '../../../src/daemon/memory-trimmer.js'
import { ownMemory } from '../../../src/daemon/own-memory.js'
import { eventually } from '../../lib/eventually.js'
import { SimulatedEnv } from '../../lib/simulated-env.js'

const MB = 1024 * 1024
const allSteps = ['shrink', 'shrink', 'trim']

function start() {
  const env = new SimulatedEnv()
  const now = { isBusy: false, residentMb: 100, oldHeapMb: 20, fails: false }
  const steps: string[] = []
  const act = (step: string) => () => {
    steps.push(step)
    return now.fails ? Promise.reject(new Error('no koffi')) : Promise.resolve()
  }
  let workMs = 0
  trimAtRest(env, {
    workMs: () => (workMs += now.isBusy ? 1000 : 10),
    residentBytes: () => now.residentMb * MB,
    oldHeapBytes: () => now.oldHeapMb * MB,
    shrinkHeap: act('shrink'),
    trimMalloc: act('trim'),
  })
  const stepsOfMinute = async (change: Partial<typeof now>) => {
    Object.assign(now, change)
    await env.advanceAsync(60_000)
    return steps.splice(0)
  }
  return stepsOfMinute
}

test('memory is released once after each burst, when the process is idle', async () => {
  const stepsOfMinute = start()
  assert.deepEqual(await stepsOfMinute({}), allSteps)
  assert.deepEqual(await stepsOfMinute({ residentMb: 103 }), [])
  assert.deepEqual(await stepsOfMinute({ residentMb: 150, isBusy: true }), [])
  assert.deepEqual(await stepsOfMinute({ isBusy: false }), allSteps)
  assert.deepEqual(await stepsOfMinute({ residentMb: 90 }), [])
  assert.deepEqual(await stepsOfMinute({ residentMb: 100 }), allSteps)
})

test('a large heap is not trimmed', async () => {
  assert.deepEqual(await start()({ oldHeapMb: 200 }), [])
})

test('trimming is not retried endlessly on a host that does not support it', async () => {
  const stepsOfMinute = start()
  await stepsOfMinute({ fails: true })
  assert.deepEqual(await stepsOfMinute({}), [])
})

test(
  'shrinkHeap frees garbage on this version of Node.js',
  { skip: process.platform !== 'linux' },
  async () => {
    const shrinkUntil = (what: string, holds: (oldMb: number) => boolean) =>
      eventually(what, async () => {
        await ownMemory.shrinkHeap()
        return holds(ownMemory.oldHeapBytes() / MB)
      })
    const kept = [Array.from({ length: 4_000_000 }, () => 0)]
    await shrinkUntil('the array to be old', (oldMb) => oldMb > 30)
    kept.pop()
    await shrinkUntil('the array to be gone', (oldMb) => oldMb < 30)
    await ownMemory.trimMalloc()
  },
)
