import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { memoryFiles } from '../../../../src/cli/sim/memory-files.js'
import {
  computeDigest,
  estimateEngineBytes,
  measureLayer,
  findPushedImage,
  writeManifest,
} from '../../../../src/features/images/worker/manifest.js'
import { LoopbackRegistry, type RegistrySession } from '../../../../src/features/images/worker/registry.js'
import { request } from '../../../lib/clients/http-client.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const descriptorOf = (content: string | Buffer, mediaType = 'application/json') => ({
  mediaType,
  digest: computeDigest(Buffer.from(content)),
  size: content.length,
})
const imageOf = (config: string) => writeManifest({ config: descriptorOf(config), layers: [] }, [])
const sourceOf = (config: string) => ({
  manifest: imageOf(config),
  read: () => Promise.resolve([Buffer.from(config)]),
})
const newRegistry = () => new LoopbackRegistry(new SimulatedEnv().withFiles(memoryFiles()), 'images')
const portOf = ({ name }: RegistrySession) => Number(/:(\d+)/.exec(name)?.[1])

function send(session: RegistrySession, method: string, path: string, password = session.login.password) {
  const headers = { Authorization: `Basic ${btoa(`skep:${password}`)}` }
  return request({ host: '127.0.0.1', port: portOf(session) }, method, `/v2/skep-transfer/${path}`, {
    headers,
  })
}

test('the password of a pull reads only its image, and only while the pull runs', async () => {
  const registry = newRegistry()
  const [own, other] = [`blobs/${descriptorOf('own').digest}`, `blobs/${descriptorOf('other').digest}`]
  const last = await registry.serve(sourceOf('other'), async (outer) => {
    const ended = await registry.serve(sourceOf('own'), async (session) => {
      assert.equal((await send(session, 'GET', own, 'guess')).status, 401)
      assert.equal((await send(session, 'GET', own)).text, 'own')
      assert.equal((await send(session, 'GET', other)).status, 404)
      assert.equal((await send(session, 'POST', 'blobs/uploads/')).status, 404)
      return session
    })
    assert.equal((await send(ended, 'GET', own)).status, 401)
    return outer
  })
  await assert.rejects(send(last, 'GET', other), /ECONNREFUSED|ECONNRESET|hang up/)
  await registry.serve(sourceOf('own'), (session) =>
    Promise.resolve(assert.equal(portOf(session), portOf(last))),
  )
})

test('the end of the last pull closes a connection that has sent nothing', async () => {
  const { closed } = await newRegistry().serve(sourceOf('own'), async (session) => {
    const silent = connect(portOf(session), '127.0.0.1').resume()
    await once(silent, 'connect')
    assert.equal((await send(session, 'GET', `blobs/${descriptorOf('own').digest}`)).text, 'own')
    return { closed: once(silent, 'close') }
  })
  await closed
})

test("a source's error ends the pull at once", async () => {
  const source = { ...sourceOf('own'), read: () => Promise.reject(new Error('no room')) }
  await newRegistry().serve(source, async (session) => {
    await assert.rejects(send(session, 'GET', `blobs/${descriptorOf('own').digest}`))
    assert.throws(() => session.failed.throwIfAborted(), /no room/)
  })
})

test("of a pushed index, the image of the engine's platform is kept", () => {
  const platforms = [
    { architecture: 'unknown' },
    { architecture: 'arm', variant: 'v6' },
    { architecture: 'arm', variant: 'v7' },
  ]
  const images = platforms.map((platform) => ({ platform, ...imageOf(JSON.stringify(platform)) }))
  const index = { manifests: images.map(({ digest, platform }) => ({ digest, platform })) }
  const pushed = [...images.map(({ bytes }) => bytes), Buffer.from(JSON.stringify(index))]
  assert.deepEqual(findPushedImage(pushed, { architecture: 'arm', variant: 'v7' }).config, images[2]?.config)
  assert.throws(
    () => findPushedImage(pushed, { architecture: 'amd64', variant: undefined }),
    /no image for amd64/,
  )
})

test('a manifest tells how much room an engine needs for a layer', () => {
  const zeros = gzipSync(Buffer.alloc(1_000_000))
  const layer = descriptorOf(zeros, 'application/vnd.docker.image.rootfs.diff.tar.gzip')
  const { layers } = writeManifest({ config: descriptorOf('{}'), layers: [layer] }, [
    measureLayer(layer, zeros.subarray(-4)),
  ])
  assert.deepEqual(layers.map(estimateEngineBytes), [1_000_000 + zeros.length])
  assert.equal(layers[0]?.mediaType, 'application/vnd.oci.image.layer.v1.tar+gzip')
  assert.equal(measureLayer({ ...layer, size: 3e9 }, zeros.subarray(-4)), 2 ** 32 + 1_000_000)
})
