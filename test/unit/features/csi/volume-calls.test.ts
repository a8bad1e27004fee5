import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CsiVolume } from '../../../../src/model/volumes/cluster-volumes.js'
import { VolumeCalls } from '../../../../src/features/csi/worker/volume-calls.js'
import { csiVolume, FakeCsiPlugin } from '../../../lib/fakes/fake-csi-plugin.js'

function callsOf(plugin: FakeCsiPlugin, spec: Partial<CsiVolume['spec']> = {}): VolumeCalls {
  const volume = { ...csiVolume, spec: { ...csiVolume.spec, ...spec } }
  return new VolumeCalls(plugin, volume, new AbortController().signal)
}

test('a plugin without capabilities only publishes, and finds the volume by its name', async () => {
  const plugin = new FakeCsiPlugin()
  plugin.capabilities = []
  const calls = callsOf(plugin)
  assert.equal((await calls.create()).volumeId, 'data')
  assert.equal(await calls.mount(await calls.attach('n')), '/plugin/data/published/v')
  await calls.unmount()
  await calls.detach('n')
  await calls.delete()
  assert.deepEqual(plugin.calls, ['NodePublishVolume', 'NodeUnpublishVolume'])
})

test('scope and sharing give the access mode, and empty requirements are left out', async () => {
  const plugin = new FakeCsiPlugin()
  const modes = { single: [1, 2, 1, 1], multi: [1, 3, 4, 5] }
  const empty = { CapacityRange: { RequiredBytes: 0 }, AccessibilityRequirements: { Requisite: [] } }
  for (const [Scope, numbers] of Object.entries(modes)) {
    for (const [at, Sharing] of ['none', 'readonly', 'onewriter', 'all'].entries()) {
      await callsOf(plugin, { ...empty, AccessMode: { Scope, Sharing, BlockVolume: {} } }).create()
      assert.deepEqual(plugin.requests.get('CreateVolume'), {
        name: 'data',
        parameters: {},
        secrets: {},
        volumeCapabilities: [{ accessMode: { mode: numbers[at] }, block: {} }],
      })
    }
  }
})

test("a plugin's error never shows a secret, even trimmed or quoted", async () => {
  const plugin = new FakeCsiPlugin()
  const secrets = { user: 'adm', password: 'admin"pw\n', key: 'line one\nline two', none: '' }
  const calls = new VolumeCalls(plugin, { ...csiVolume, secrets }, new AbortController().signal)
  plugin.faults.set('NodeStageVolume', `mount -o user=adm,password=admin"pw: ${JSON.stringify(secrets)}`)
  const message = String.raw`mount -o user=***,password=***: {"user":"***","password":"***\n","key":"***\n***","none":""}`
  await assert.rejects(calls.mount({}), { message })
})
