import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ContainerInspect } from '../../../../src/client/responses.js'
import { ContainerWatch } from '../../../../src/worker/executor/dockerd/container-watch.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const minuteMs = 60_000
const running: ContainerInspect = {
  Id: 'c1',
  State: { Status: 'running', Running: true, Pid: 1, ExitCode: 0, Error: '', StartedAt: '' },
  Config: { Image: 'i', Tty: false, Labels: null },
  NetworkSettings: {},
}

test('a running container is inspected each minute only while the engine may drop events', async () => {
  const env = new SimulatedEnv()
  const events = { received: 0, breaks: 0, listen: () => () => undefined }
  const host = {
    env,
    events,
    api: { engine: { kind: 'docker' } },
    health: { watch: () => () => undefined },
  } as const
  let inspects = 0
  const watch = new ContainerWatch(host, async () => {
    inspects++
    return running
  })
  const ended = watch.until(new AbortController().signal, () => inspects === 3, 'c1')
  await env.advanceAsync(9.5 * minuteMs)
  assert.equal(inspects, 1)
  await env.advanceAsync(minuteMs)
  assert.equal(inspects, 2)
  events.received += 100
  await env.advanceAsync(minuteMs)
  assert.equal(inspects, 2, 'the starts of other tasks cost this container nothing')
  events.received += 1024
  await env.advanceAsync(minuteMs)
  assert.equal(inspects, 3)
  await ended
})
