import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { test, type TestContext } from 'node:test'
import { backupCalls } from '../../../src/features/backups/calls.js'
import type { RunCommand } from '../../../src/features/backups/worker/container.js'
import { NodeBackups } from '../../../src/features/backups/worker/node-backups.js'
import { Restic } from '../../../src/features/backups/worker/restic.js'
import { SimulatedEngine, SimWorld } from '../../../src/worker/engine/index.js'
import { NodeVolumes } from '../../../src/worker/transfer/volumes/node-volumes.js'
import { resticPath } from '../../lib/servers/bucket.js'
import { calleeServing } from '../../lib/fakes/calls.js'
import { needs } from '../../lib/needs.js'
import { realEnv as env } from '../../lib/cluster/real-env.js'
import { strictDisk } from './strict-disk.js'

const skip = needs('netns', 'apt')

/** Makes the first copy of a backup of two files, with the real restic. */
async function backUp(t: TestContext) {
  const disk = await strictDisk(t)
  const repository = { url: disk.root, path: 'shop', password: 'secret', credentials: '', image: '' }
  const run: RunCommand = async ([program = '', ...args], { onOutput, onError }) => {
    const settings = {
      RESTIC_REPOSITORY: disk.path('shop'),
      RESTIC_PASSWORD: 'secret',
      RESTIC_CACHE_DIR: disk.path('cache'),
    }
    const { status, stdout, stderr } = spawnSync(program === 'restic' ? resticPath() : program, args, {
      env: settings,
      encoding: 'utf8',
    })
    onOutput?.(stdout)
    onError?.(stderr)
    return status ?? -1
  }
  const restic = new Restic(repository, run, t.signal)
  await restic.open()
  for (const name of ['table', 'index']) disk.write(`data/${name}`, name)
  const engine = new SimulatedEngine(env, new SimWorld(env, { hostname: 'h', cpus: 1, memoryBytes: 1e9 }))
  const host = { env, engine, swarmDirectory: '', archiveState: () => assert.fail() }
  const backups = new NodeBackups(host, (_repository, _needs, _signal, work) => work(run))
  const node = calleeServing('node', backups.calls(new NodeVolumes(env, engine, { list: async () => [] })))
  const volumes = [{ type: 'volume', source: 'data', path: disk.path('data') }] as const
  const { id } = await node.call(backupCalls.save, {
    job: 'db.1',
    repository,
    volumes,
    tags: ['db'],
    isBase: true,
  })
  return { disk, restore: () => restic.restore(id, disk.path('data'), disk.path('restored')) }
}

test(
  'the first copy leaves no dirty page, whose later changes the second copy would miss',
  { skip },
  async (t) => {
    const { disk } = await backUp(t)
    await disk.losePower()
    assert.equal(disk.read('data/table'), 'table')
  },
)

test('restored files stay', { skip }, async (t) => {
  const { disk, restore } = await backUp(t)
  await restore()
  await disk.losePower()
  assert.equal(disk.read('restored/data/table'), 'table')
})

test('a restore fails if the disk writes one file over another', { skip }, async (t) => {
  const { disk, restore } = await backUp(t)
  const names = ['restored/data/table', 'restored/data/index']
  for (const name of names) disk.write(name, '')
  execFileSync('mount', ['--bind', ...names.map(disk.path)])
  await assert.rejects(restore(), /Unexpected content/i)
})
