import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defaultSwarmSpec } from '../../../../src/model/cluster/cluster-defaults.js'
import { Fixture, aSpec, assertFails } from './fixture.js'

const privileged = { 'skep.privileged': 'true' }
const devices = { 'skep.devices': '/dev/fuse' }

async function inSwarm(allow?: string): Promise<Fixture> {
  const fixture = new Fixture()
  await fixture.addCluster({ spec: specWith(allow) })
  return fixture
}

const specWith = (allow?: string) => ({
  ...defaultSwarmSpec,
  Labels: allow === undefined ? {} : { 'skep.allow': allow },
})

const refusal = (label: string, setting: string) =>
  `label ${label} is not allowed in this swarm: leave it out, or allow it with 'skep label skep.allow=${setting}'`

test('by default, services can use all options except privileges; the swarm can change that', async () => {
  const usual = await inSwarm()
  await usual.addService(aSpec({ Labels: { ...devices, 'skep.privileged': 'false' } }))
  const create = (fixture: Fixture, labels: Record<string, string>) =>
    fixture.control.createService({ spec: aSpec({ Name: 'other', Labels: labels }) })
  await assertFails(create(usual, privileged), 'PermissionDenied', refusal('skep.privileged=true', 'all'))
  await create(await inSwarm('all'), privileged)
  await create(await inSwarm('privileged, devices'), { ...privileged, ...devices })
  await assertFails(
    create(await inSwarm('none'), { ...devices, ...privileged }),
    'PermissionDenied',
    refusal('skep.devices=/dev/fuse', 'devices,privileged'),
  )
})

test('a privileged hook needs the same permission as a privileged container', async () => {
  const create = async (allow: string, isPrivileged: boolean) => {
    const Labels = { 'skep.pre-stop': JSON.stringify([{ command: ['sync'], privileged: isPrivileged }]) }
    return (await inSwarm(allow)).control.createService({ spec: aSpec({ Labels }) })
  }
  await create('none', false)
  await create('privileged', true)
  await assertFails(
    create('devices', true),
    'PermissionDenied',
    `a privileged hook in ${refusal('skep.pre-stop', 'devices,privileged')}`,
  )
})

test('after a stricter setting of the swarm, services keep their options but cannot add any', async () => {
  const fixture = await inSwarm('all')
  const service = await fixture.addService(aSpec({ Labels: privileged }))
  await fixture.write((tx) => tx.update('clusters', 'clusterid', { spec: specWith('devices') }))
  await fixture.update(service, aSpec({ Labels: privileged, Mode: { Replicated: { Replicas: 3 } } }))
  const more = { ...privileged, 'skep.pid': 'host' }
  await assertFails(
    fixture.update(service, aSpec({ Labels: more })),
    'PermissionDenied',
    refusal('skep.pid=host', 'devices,pid'),
  )
  await fixture.update(service, aSpec())
  // A rollback cannot restore a forbidden option that the service has dropped.
  await assertFails(
    fixture.update(service, aSpec(), { rollback: 'previous' }),
    'PermissionDenied',
    refusal('skep.privileged=true', 'devices,privileged'),
  )
  assert.deepEqual(fixture.service(service.id).spec.Labels, {})
})

test('the swarm cannot allow unknown options', async () => {
  const fixture = await inSwarm()
  const update = fixture.control.updateSwarm({
    version: fixture.get('clusters', 'clusterid').version,
    spec: specWith('devices,root'),
    rotateWorkerToken: false,
    rotateManagerToken: false,
    rotateManagerUnlockKey: false,
  })
  await assertFails(
    update,
    'InvalidArgument',
    'invalid label skep.allow=devices,root: want all, none, or some of device-cgroup-rules, devices, gpus, ipc, pid, privileged, runtime, security-opt, shm-size',
  )
})
