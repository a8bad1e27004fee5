import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { test, type TestContext } from 'node:test'
import { BlobStore } from '../../../src/features/images/worker/blob-store.js'
import { EngineCache } from '../../../src/features/images/worker/engine-cache.js'
import { EngineImages } from '../../../src/features/images/worker/engine-images.js'
import { RegistryLink, type EngineLink } from '../../../src/features/images/worker/engine-link.js'
import { writeManifest } from '../../../src/features/images/worker/manifest.js'
import { NodeImages } from '../../../src/features/images/worker/node-images.js'
import { upgradeSwarmDirectory } from '../../../src/model/old-formats/swarm-directory.js'
import { SimulatedEngine, SimWorld } from '../../../src/worker/engine/index.js'
import { needs } from '../../lib/needs.js'
import { realEnv as env } from '../../lib/cluster/real-env.js'
import { strictDisk } from './strict-disk.js'

const skip = needs('netns')

/** A node that holds an image. Like a real one, its engine flushes no layer. */
async function setUp(t: TestContext) {
  const disk = await strictDisk(t)
  const blobs = new BlobStore(env, disk.root)
  const put = async (text: string) => ({ mediaType: '', ...(await blobs.put([Buffer.from(text)])) })
  const manifest = await blobs.add(async () =>
    writeManifest({ config: await put('{}'), layers: [await put('files')] }, []),
  )
  const simulated = new SimulatedEngine(env, new SimWorld(env, { hostname: 'h', cpus: 1, memoryBytes: 1e9 }))
  // An instance of `SimulatedEngine` would get a link that never flushes.
  const engine = new Proxy(simulated, { getPrototypeOf: () => null })
  t.mock.method(EngineImages.prototype, 'info', async () => ({ DockerRootDir: disk.root }))
  t.mock.method(EngineImages.prototype, 'list', async () => [])
  t.mock.method(EngineImages.prototype, 'dropInterruptedPulls', async () => undefined)
  const tag = t.mock.method(EngineImages.prototype, 'tag', () => disk.losePower())
  /** Loads the image as a new skepd would. @param finish runs when the engine has written the layer. */
  const load = (finish: (use: () => Promise<void>) => Promise<void>) => {
    const images = new EngineImages(env, engine)
    const link: EngineLink = new RegistryLink(env, images, disk.root)
    link.removeLeftovers = async () => undefined
    link.pull = async (source, _signal, use) => {
      if (env.files.size(disk.path('layer')) === undefined) {
        for (const layer of manifest.layers) await source.read(layer)
        disk.write('layer', 'files')
      }
      await finish(() => use('image'))
    }
    return new EngineCache(env, images, link, disk.root).load(
      { manifest, alsoStores: false, read: async () => [] },
      t.signal,
    )
  }
  return { disk, blobs, engine, id: manifest.config.digest, tag, load }
}

test('a held image keeps its blobs', { skip }, async (t) => {
  const { disk, blobs, id } = await setUp(t)
  await disk.losePower('blobs')
  assert.ok(blobs.find(id))
})

test('a converted index keeps its images', { skip }, async (t) => {
  const disk = await strictDisk(t)
  env.files.makeDirectory(disk.path('images/held'))
  disk.write('images/held/image', 'manifest')
  await disk.flush()
  await upgradeSwarmDirectory(env.files, disk.root)
  await disk.losePower('images/index')
  assert.equal(disk.read('images/index/image'), 'manifest')
})

test('a built image is whole when it gets its tag', { skip }, async (t) => {
  const { disk, engine, id, tag } = await setUp(t)
  t.mock.method(EngineImages.prototype, 'usesConfigDigestsAsIds', async () => true)
  t.mock.method(EngineImages.prototype, 'inspect', async (name: string) =>
    name === 'app' ? { id } : undefined,
  )
  disk.write('layer', 'files')
  await new NodeImages(env, engine, disk.root, () => assert.fail()).find('app', { use: 'deploy' })
  assert.deepEqual([tag.mock.callCount(), disk.read('layer')], [1, 'files'])
})

test('a pulled image is whole when it gets its tag', { skip }, async (t) => {
  const { disk, load, tag } = await setUp(t)
  await load((use) => use())
  assert.deepEqual([tag.mock.callCount(), disk.read('layer')], [2, 'files'])
})

test('the layer of a failed pull is whole', { skip }, async (t) => {
  const { disk, load } = await setUp(t)
  await assert.rejects(
    load(() => Promise.reject(new Error('refused'))),
    /refused/,
  )
  await disk.losePower()
  assert.equal(disk.read('layer'), 'files')
})

test('a layer stays marked until its damaged files are gone for good', { skip }, async (t) => {
  const { disk, load } = await setUp(t)
  const neverEnds = new Promise<void>(() => undefined)
  await new Promise<void>((resolve, reject) => void load(() => (resolve(), neverEnds)).catch(reject))
  await disk.losePower('unflushed')
  disk.write('layer', 'damaged')
  // The markers may be on another disk than the layers. So their removal can outlast that of the layer.
  t.mock.method(env.files, 'remove').mock.mockImplementationOnce(() => disk.losePower())
  await load(async (use) => {
    if (disk.read('layer') === 'damaged') return use().then(() => rmSync(disk.path('layer')))
    await use()
  })
  assert.equal(disk.read('layer'), 'files')
})
