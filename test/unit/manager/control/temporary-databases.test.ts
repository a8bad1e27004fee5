import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Mount } from '../../../../src/model/spec/index.js'
import { Fixture } from './fixture.js'

const Target = '/var/lib/postgresql/data'
const bind = (Source: string): Mount => ({ Type: 'bind', Source, Target })
const aDatabase = (Name: string, mount: Mount, Labels = {}) => ({
  Name,
  Labels,
  TaskTemplate: { ContainerSpec: { Image: 'postgres', Mounts: [mount] } },
})

test('a new database in a temporary directory is refused, and each remedy works', async () => {
  const swarm = new Fixture()
  await swarm.addCluster()
  const DriverConfig = { Options: { type: 'none', o: 'bind', device: '/tmp/data' } }
  const paths = ['/tmp/shop/data', '/var/tmp/data', '/dev/shm/data', '/srv/../tmp/data']
  for (const mount of [
    ...paths.map(bind),
    { Type: 'volume', Source: 'data', Target, VolumeOptions: { DriverConfig } },
  ])
    await assert.rejects(swarm.addService(aDatabase('db', mount)), /which a reboot may empty.*skep.scratch=/)

  await swarm.addService(aDatabase('named', { Type: 'volume', Source: 'data', Target }))
  await swarm.addService(aDatabase('lasting', bind('/run/media/ann/disk')))
  await swarm.addService(aDatabase('cache', { ...bind('/tmp/cache'), Target: '/cache' }))
  const scratch = await swarm.addService(aDatabase('test', bind('/tmp/data'), { 'skep.scratch': Target }))
  // A database that is there already can still be changed.
  await swarm.update(scratch, aDatabase('test', bind('/tmp/data')))
})
