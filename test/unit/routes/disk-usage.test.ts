import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testApp } from './fake-backend.js'

test('docker system df includes totals even on an older engine', async (t) => {
  const { app, engine } = testApp()
  t.after(() => app.close())
  const usage = {
    LayersSize: 100,
    Images: [
      { Size: 60, SharedSize: 20, Containers: 1 },
      { Size: 60, SharedSize: 20, Containers: 0 },
    ],
    Containers: [
      { SizeRw: 3, State: 'running' },
      { SizeRw: 4, State: 'exited' },
    ],
    Volumes: [{ UsageData: { Size: 7, RefCount: 0 } }, { UsageData: { Size: -1, RefCount: 1 } }],
    BuildCache: null,
  }
  engine.respond = () => ({ status: 200, json: usage })
  const sum = (ActiveCount: number, TotalCount: number, Reclaimable: number, TotalSize: number) => ({
    ActiveCount,
    TotalCount,
    Reclaimable,
    TotalSize,
  })
  const all = {
    ImageUsage: sum(1, 2, 60, 100),
    ContainerUsage: sum(1, 2, 4, 7),
    VolumeUsage: sum(1, 2, 7, 7),
    BuildCacheUsage: sum(0, 0, 0, 0),
  }
  assert.deepEqual((await app.inject('/system/df')).json(), { ...usage, ...all })
  const volumes = (await app.inject('/system/df?type=volume&verbose=1')).json<object>()
  assert.deepEqual(volumes, { VolumeUsage: { ...all.VolumeUsage, Items: usage.Volumes } })
  assert.equal((await app.inject('/v1.51/system/df')).body, 'from the engine')
  Object.assign(engine, { apiVersion: '1.52' })
  assert.equal((await app.inject('/system/df')).body, 'from the engine')
})
