import assert from 'node:assert/strict'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { volumeCalls } from '../../../../src/wire/calls/volume-calls.js'
import { resolveMounts, sealMounts } from '../../../../src/features/backups/worker/task-mounts.js'
import { resolveHostPath } from '../../../../src/worker/transfer/volumes/exposed-paths.js'
import { realEnv } from '../../../lib/real-env.js'
import { FolderNode } from './folder-node.js'

/** The container `web` writes to `shared`, and has put a link there. The links beside it are an administrator's. */
function setUp(t: TestContext) {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'skep-paths-')))
  t.after(() => rmSync(root, { recursive: true }))
  const at = (path: string) => join(root, path)
  for (const folder of ['shared/inner', 'disk']) mkdirSync(at(folder), { recursive: true })
  const links = {
    'shared/planted': '/etc',
    data: 'disk',
    alias: at('shared'),
    chain: 'shared/planted',
    loop: 'loop',
  }
  for (const [path, target] of Object.entries(links)) symlinkSync(target, at(path))
  const web = {
    name: 'web',
    taskId: 't',
    nodeId: 'n',
    isRunning: false,
    volumes: [],
    writable: [at('alias'), '/'],
  }
  return { at, containers: [web] }
}

test("a path follows an administrator's links, but none that a container can change", async (t) => {
  const { at, containers } = setUp(t)
  const resolve = (path: string) => resolveHostPath(at(path), containers)
  assert.deepEqual(await resolve('data/new'), { path: at('disk/new'), writer: undefined })
  assert.deepEqual(await resolve('alias'), { path: at('shared'), writer: undefined })
  assert.deepEqual(await resolve('alias/inner'), { path: at('shared/inner'), writer: 'web' })
  for (const path of ['shared/planted', 'alias/planted/ssh', 'chain'])
    await assert.rejects(resolve(path), /shared\/planted is a link that container web can change/)
  await assert.rejects(resolve('loop'), /too many links/)
})

test('a path within another gets no mount, whose mount point a task could redirect', async (t) => {
  const { at, containers } = setUp(t)
  const bind = (path: string, source = path) => ({
    Type: 'bind',
    Source: at(source),
    Target: `/paths/${path}`,
  })
  const mounts = await resolveMounts([bind('shared/inner'), bind('shared'), bind('data')], containers)
  assert.deepEqual(mounts, [bind('shared'), bind('data', 'disk')])
})

test("restic does not run if skepd cannot reach its container's mounts", async () => {
  const sealing = sealMounts(
    { pid: process.pid, hostname: 'skep-backup-1' },
    [],
    new AbortController().signal,
  )
  await assert.rejects(sealing, { code: 'FailedPrecondition', message: /skepd as root on the engine's host/ })
})

test(
  'restic does not run if a link has led the engine elsewhere',
  { skip: !existsSync('/etc/hostname') },
  async (t) => {
    const { at } = setUp(t)
    const self = { pid: process.pid, hostname: readFileSync('/etc/hostname', 'utf8').trim() }
    // The task has taken its link away again, or has left it there.
    for (const Source of [at('shared/inner'), at('shared/planted')]) {
      const sealing = sealMounts(
        self,
        [{ Type: 'bind', Source, Target: at('shared/planted') }],
        AbortSignal.abort(),
      )
      await assert.rejects(sealing, /was replaced while the engine mounted it/)
    }
  },
)

test('a restore creates and deletes nothing in a folder that a container writes to', async (t) => {
  const { at } = setUp(t)
  const node = new FolderNode(realEnv, at('node'))
  const copy = { moveId: 'm1', name: at('shared/new') }
  const staging = `${copy.name}.skep-restore-m1`
  const check = () =>
    node.callee.call(volumeCalls.checkTarget, {
      ...copy,
      labels: {},
      replace: true,
      size: { bytes: 0, inodes: 0 },
    })
  const cleanUp = () => node.callee.call(volumeCalls.cleanUp, { ...copy, undo: false })
  const web = { Id: '1', Names: ['/web'], State: 'running', Mounts: [{ Source: at('shared'), RW: true }] }
  node.containers = [web]
  await assert.rejects(check(), /container web writes to a folder above/)
  await cleanUp()
  assert.equal(existsSync(staging), false)
  node.containers = []
  await check()
  node.containers = [web]
  await assert.rejects(cleanUp(), /container web writes to a folder above/)
  assert.equal(existsSync(staging), true)
})
