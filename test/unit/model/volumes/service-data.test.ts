import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listDataTargets } from '../../../../src/model/volumes/service-data.js'

test('named volumes are data, also on a server, and the labels decide otherwise', () => {
  const Mounts = [
    { Type: 'volume', Source: 'db', Target: '/db/' },
    {
      Type: 'volume',
      Source: 'nfs',
      Target: '/nfs',
      VolumeOptions: { DriverConfig: { Options: { type: 'nfs' } } },
    },
    { Type: 'volume', Target: '/anonymous' },
    { Type: 'bind', Source: '/srv', Target: '/srv' },
    { Type: 'tmpfs', Target: '/tmp' },
  ]
  const dataWith = (Labels = {}) => listDataTargets({ Labels, TaskTemplate: { ContainerSpec: { Mounts } } })
  assert.deepEqual(dataWith(), ['/db/', '/nfs'])
  assert.deepEqual(dataWith({ 'skep.data': '/srv', 'skep.scratch': '/db,/nfs' }), ['/srv'])
})
