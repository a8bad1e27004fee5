import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assertFails, assertRpcFails, Fixture } from './fixture.js'

const block = { AccessMode: { BlockVolume: {} } }

test('an invalid volume is refused', async () => {
  const f = new Fixture()
  const refused = (ClusterVolumeSpec: object, description: string, Name = 'v') =>
    assertRpcFails(
      f.control.createVolume({ options: { Name, Driver: 'csi', ClusterVolumeSpec } }),
      'InvalidArgument',
      description,
    )
  await refused(block, 'meta: name must be provided', '')
  await refused({}, 'AccessMode must not be nil')
  await refused(
    { AccessMode: { Scope: 'multi' } },
    'Volume AccessMode must specify either Mount or Block access type',
  )
  const Secrets = [
    { Key: 'k', Secret: 'a' },
    { Key: 'l', Secret: 'b' },
  ]
  const withSecrets = { Name: 'v', Driver: 'csi', ClusterVolumeSpec: { ...block, Secrets } }
  await assertRpcFails(
    f.control.createVolume({ options: withSecrets }),
    'NotFound',
    'secrets not found: [a b]',
  )
  await f.control.createVolume({ options: { Name: 'Data', Driver: 'csi', ClusterVolumeSpec: block } })
  await assertRpcFails(
    f.control.createVolume({ options: { Name: 'data', Driver: 'csi', ClusterVolumeSpec: block } }),
    'AlreadyExists',
    'name conflicts with an existing object: volume data already exists',
  )
})

test('missing fields get defaults', async () => {
  const f = new Fixture()
  const { id } = await f.control.createVolume({
    options: {
      Name: 'v',
      Driver: 'csi',
      DriverOpts: { a: 'b' },
      ClusterVolumeSpec: { ...block, Group: 'g' },
    },
  })
  assert.deepEqual(f.get('volumes', id).spec, {
    Name: 'v',
    Labels: {},
    Driver: { Name: 'csi', Options: { a: 'b' } },
    Group: 'g',
    AccessMode: { Scope: 'single', Sharing: 'none', BlockVolume: {} },
    Availability: 'active',
  })
})

test('only the availability can change, and only from the current version', async () => {
  const f = new Fixture()
  const { id } = await f.control.createVolume({
    options: { Name: 'v', Driver: 'csi', ClusterVolumeSpec: block },
  })
  const { version } = f.get('volumes', id)
  const update = (availability?: string, from = version) =>
    f.control.updateVolume({ id: 'v', version: from, ...(availability !== undefined && { availability }) })
  await assertRpcFails(update('drain', version + 1), 'Unknown', 'update out of sequence')
  await assertFails(
    update('gone'),
    'InvalidArgument',
    'invalid availability "gone": must be active, pause or drain',
  )
  await update()
  assert.equal(f.get('volumes', id).version, version)
  await update('drain')
  assert.equal(f.get('volumes', id).spec.Availability, 'drain')
})

test('a volume is removed when no node uses it; a created one waits for its plugin', async () => {
  const f = new Fixture()
  const make = async (Name: string) =>
    (await f.control.createVolume({ options: { Name, Driver: 'csi', ClusterVolumeSpec: block } })).id
  const [fresh, made, used] = [await make('fresh'), await make('made'), await make('used')]
  const info = { capacityBytes: 0, volumeContext: {}, volumeId: 'x', accessibleTopology: [] }
  const publishStatus = [{ nodeId: 'n', state: 'published', publishContext: {} }] as const
  await f.write((tx) => {
    tx.update('volumes', made, { info })
    tx.update('volumes', used, { info, publishStatus })
  })
  await f.control.removeVolume({ id: 'fresh', force: false })
  assert.equal(f.store.view.volumes.get(fresh), undefined)
  await f.control.removeVolume({ id: 'made', force: false })
  assert.equal(f.get('volumes', made).pendingDelete, true)
  const refused = f.control.removeVolume({ id: 'used', force: false })
  await assertRpcFails(refused, 'FailedPrecondition', 'volume is still in use')
  await f.control.removeVolume({ id: 'used', force: true })
  assert.equal(f.store.view.volumes.get(used), undefined)
  await assertFails(f.control.removeVolume({ id: 'gone', force: false }), 'NotFound', 'volume gone not found')
  await f.control.removeVolume({ id: 'gone', force: true })
})

test('a bad value is refused with an example, and changes nothing', async () => {
  const f = new Fixture()
  const refused = (change: object, text: string, Driver = 'csi') =>
    assertFails(
      f.control.createVolume({ options: { Name: 'v', Driver, ClusterVolumeSpec: { ...block, ...change } } }),
      'InvalidArgument',
      text,
    )
  const mode = (fields: object) => ({ AccessMode: { ...block.AccessMode, ...fields } })
  await refused(mode({ Scope: 'all' }), 'invalid scope "all": must be single or multi')
  await refused(mode({ Sharing: 'one' }), 'invalid sharing "one": must be none, readonly, onewriter or all')
  await refused({ Availability: 'off' }, 'invalid availability "off": must be active, pause or drain')
  await refused(
    { CapacityRange: { RequiredBytes: 2, LimitBytes: 1 } },
    'invalid capacity of 2 to 1 bytes: use a range such as --required-bytes 1G --limit-bytes 2G',
  )
  await refused({}, 'a cluster volume needs a CSI plugin as its driver, such as --driver ceph', 'local')
  assert.equal(f.store.view.volumes.size, 0)
})

test('a secret cannot be removed while a cluster volume needs it', async () => {
  const f = new Fixture()
  const { id } = await f.control.createSecret({ spec: { Name: 's', Data: 'YQ==' } })
  const ClusterVolumeSpec = { ...block, Secrets: [{ Key: 'k', Secret: id }] }
  await f.control.createVolume({ options: { Name: 'v', Driver: 'csi', ClusterVolumeSpec } })
  await assertRpcFails(
    f.control.removeSecret({ id }),
    'InvalidArgument',
    "secret 's' is in use by the cluster volume v",
  )
  await f.control.removeVolume({ id: 'v', force: false })
  await f.control.removeSecret({ id })
})

test('a secret can be given by its name, and the volume stores its ID', async () => {
  const f = new Fixture()
  const secret = await f.control.createSecret({ spec: { Name: 'token', Data: 'YQ==' } })
  const ClusterVolumeSpec = { ...block, Secrets: [{ Key: 'k', Secret: 'token' }] }
  const { id } = await f.control.createVolume({ options: { Name: 'v', Driver: 'csi', ClusterVolumeSpec } })
  assert.deepEqual(f.get('volumes', id).spec.Secrets, [{ Key: 'k', Secret: secret.id }])
})

test('a name that no mount or URL could name is refused', async () => {
  const f = new Fixture()
  for (const Name of ['group:a', '../a', 'a/./b']) {
    const created = f.control.createVolume({ options: { Name, Driver: 'csi', ClusterVolumeSpec: block } })
    await assert.rejects(created, { code: 'InvalidArgument', message: /use a name such as pgdata/ })
  }
})

test('a short name does not remove the volume whose ID starts with it', async () => {
  const f = new Fixture()
  const { id } = await f.control.createVolume({
    options: { Name: 'v', Driver: 'csi', ClusterVolumeSpec: block },
  })
  await f.control.removeVolume({ id: id.slice(0, 2), force: true })
  assert.equal(f.store.view.volumes.size, 1)
  await f.control.removeVolume({ id, force: true })
  assert.equal(f.store.view.volumes.size, 0)
})
