import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test, type TestContext } from 'node:test'
import { memoryFiles } from '../../../../src/cli/sim/memory-files.js'
import { writeTar } from '../../../../src/env/tar.js'
import { NodeImages } from '../../../../src/features/images/worker/node-images.js'
import { LoopRunner } from '../../../../src/manager/loop/loop.js'
import { createImageLoop } from '../../../../src/features/images/manager/image-loop.js'
import { ImageSupply } from '../../../../src/features/images/manager/supply.js'
import { errorText, wrongState } from '../../../../src/model/errors.js'
import { stripAlgorithm } from '../../../../src/model/images/local-images.js'
import { getPinnedImage } from '../../../../src/model/images/pinned-images.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { imageCalls } from '../../../../src/features/images/calls.js'
import { handle, handleStream } from '../../../../src/wire/rpc/index.js'
import { SimulatedEngine, SimWorld } from '../../../../src/worker/engine/index.js'
import { computeDigest } from '../../../../src/features/images/worker/manifest.js'
import { aNode, aService, aTask, newObject } from '../../../lib/fakes/builders.js'
import { calleeServing } from '../../../lib/fakes/calls.js'
import { eventually } from '../../../lib/eventually.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const json = (value: object) => Buffer.from(JSON.stringify(value))

function anImage(content: string, architecture = 'amd64') {
  const layer = Buffer.from(content)
  const config = json({ architecture, os: 'linux', rootfs: { diff_ids: [computeDigest(layer)] } })
  return { layer, config, manifest: json({ config: { digest: computeDigest(config) } }) }
}

const [genuine, forArm, forged] = [anImage('app'), anImage('app', 'arm64'), anImage('backdoor')]
const index = json({
  manifests: [forArm, genuine].map(({ manifest }) => ({ digest: computeDigest(manifest) })),
})
const name = `registry.example.com/app:1@${computeDigest(index)}`

interface Offer {
  readonly config: Buffer
  readonly layer: Buffer
  readonly proof: readonly Buffer[]
}
const honest: Offer = { ...genuine, proof: [index, genuine.manifest] }

function archiveOf({ config, layer }: Offer): Readable {
  const pathOf = (blob: Buffer) => `blobs/sha256/${stripAlgorithm(computeDigest(blob))}`
  const listing = json([{ Config: pathOf(config), Layers: [pathOf(layer)] }])
  const entry = (name: string, content: Buffer) => ({ name, content })
  const entries = [
    entry(pathOf(config), config),
    entry(pathOf(layer), layer),
    entry('manifest.json', listing),
  ]
  return Readable.from(writeTar(entries))
}

const deployer = (stack: string) => ({ 'skep.confined': 'true', 'com.docker.stack.namespace': stack })

/** A leader, a `target` that needs the image, and nodes that offer one. A node named `silent` never answers. */
async function setUp(t: TestContext, offers: Readonly<Record<string, Offer | undefined>>) {
  const env = new SimulatedEnv()
  const store = instantStore(env)
  const files = memoryFiles()
  const engine = new SimulatedEngine(
    env,
    new SimWorld(env, { hostname: 'leader', cpus: 1, memoryBytes: 1e9 }),
  )
  const images = new NodeImages(env.withFiles(files), engine, 'images', () => assert.fail('fetched'))
  const target = { transfers: [] as string[], fault: '' }
  const getCallee = (nodeId: string) => {
    const offer = offers[nodeId]
    const manifests = offer?.proof.map((file) => file.toString('base64'))
    const handlers = [
      handle(imageCalls.offer, () =>
        nodeId === 'silent'
          ? new Promise<never>(() => undefined)
          : manifests
            ? { id: computeDigest(index), manifests }
            : null,
      ),
      handleStream(imageCalls.export, () =>
        Promise.resolve({ reply: null, output: archiveOf(offer ?? assert.fail()) }),
      ),
      handle(imageCalls.transfer, ({ image, source }) => {
        if (target.fault !== '') throw wrongState(target.fault)
        target.transfers.push(`${image} from ${source} to ${nodeId}`)
        return { state: 'done' as const, doneBytes: 0, totalBytes: 0 }
      }),
    ]
    return calleeServing(nodeId, nodeId === 'leader' ? images.handlers : handlers, env)
  }
  await store.update((tx) => {
    for (const id of ['leader', 'target', ...Object.keys(offers)]) {
      const description = { Hostname: id, Platform: { Architecture: 'x86_64', OS: 'linux' } }
      const role = id === 'leader' || id === 'manager' ? 'manager' : 'worker'
      tx.create('nodes', newObject(aNode({ id, role, description })))
    }
  })
  const loops = new LoopRunner(env, store, [createImageLoop(getCallee, 'leader')])
  loops.start()
  t.after(() => loops.stop())
  const supply = new ImageSupply({ env, store, getCallee }, { nodeId: 'leader', images })
  const TaskTemplate = { ContainerSpec: { Image: name } }
  const addTask = (nodeId: string, labels: Record<string, string>, state: TaskState) =>
    store.update((tx) => {
      const id = `task-${tx.tasks.size}`
      const container = state === TaskState.Running && { container: { containerId: id, pid: 1, exitCode: 0 } }
      const status = { state, message: '', timestampMs: 0, ...container }
      tx.create('services', newObject(aService({ id, spec: { Name: id, Labels: labels, TaskTemplate } })))
      const serviceAnnotations = { name: id, labels }
      tx.create(
        'tasks',
        newObject(aTask({ id, serviceId: id, nodeId, spec: TaskTemplate, serviceAnnotations, status })),
      )
    })
  const getCacheKey = (Labels: Record<string, string>) =>
    getPinnedImage({ Labels, TaskTemplate })?.cacheKey ?? ''

  /** Gives the target a task, and asks for its image. @returns the last state, or the error. */
  async function request(labels: Record<string, string> = {}): Promise<string> {
    await addTask('target', labels, TaskState.Preparing)
    let outcome: string | undefined
    const ask = async (): Promise<string> => {
      const { state } = await supply.request('target', getCacheKey(labels))
      return state === 'running' ? ask() : state
    }
    void ask()
      .catch(errorText)
      .then((text) => (outcome = text))
    return eventually('the outcome', async () => {
      await env.advanceAsync(50)
      return outcome
    })
  }
  return { env, store, files, target, supply, addTask, getCacheKey, request }
}

test("a worker's image reaches the target through the leader, although others lie or are silent", async (t) => {
  const liar = { ...honest, ...forged }
  const { env, target, request } = await setUp(t, { silent: undefined, liar, honest })
  const startMs = env.monotonicMs()
  assert.equal(await request(), 'done')
  assert.ok(env.monotonicMs() - startMs < imageCalls.offer.limits.timeoutMs)
  await env.advanceAsync(5000)
  assert.deepEqual(target.transfers, [`${computeDigest(genuine.config)} from leader to target`])
})

for (const [what, offer, reason] of [
  ['another image', { ...honest, ...forged }, /does not match the digest/],
  [
    'another image with its manifest',
    { ...forged, proof: [index, forged.manifest] },
    /cannot show the registry's manifest/,
  ],
  ['another layer', { ...honest, layer: forged.layer }, /it lacks the layer/],
  ["another platform's image", { ...forArm, proof: [index, forArm.manifest] }, /for another platform/],
  ['the right image without proof', { ...genuine, proof: [] }, /cannot show the registry's manifest/],
] as const) {
  test(`the leader keeps nothing from a worker that sends ${what}`, async (t) => {
    const { store, files, request } = await setUp(t, { worker: offer })
    assert.match(await request(), reason)
    assert.deepEqual([store.view.localImages.size, files.list('images/blobs')], [0, []])
  })
}

test('a manager needs no proof', async (t) => {
  const { request } = await setUp(t, { manager: { ...genuine, proof: [] } })
  assert.equal(await request(), 'done')
})

test('if no node has the image, the answer needs no time', async (t) => {
  const { addTask, supply, getCacheKey } = await setUp(t, { worker: undefined })
  await addTask('target', {}, TaskState.Preparing)
  assert.equal((await supply.request('target', getCacheKey({}))).state, 'missing')
})

test('a failed transfer is reported, and a later request tries again', async (t) => {
  const { target, request } = await setUp(t, { honest })
  target.fault = 'the disk is full'
  assert.match(await request(), /the disk is full/)
  target.fault = ''
  assert.equal(await request(), 'done')
})

test('a node gets no image that none of its tasks needs', async (t) => {
  const { supply, getCacheKey, request } = await setUp(t, { honest, other: undefined })
  assert.equal(await request(), 'done')
  await assert.rejects(supply.request('other', getCacheKey({})), { code: 'PermissionDenied' })
})

test('a deployer gets an image only from a node that has run it for the same stack', async (t) => {
  const { addTask, request } = await setUp(t, { honest })
  await addTask('honest', deployer('shop'), TaskState.Running)
  await addTask('honest', {}, TaskState.Running)
  await addTask('honest', deployer('thief'), TaskState.Rejected)
  assert.deepEqual([await request({}), await request(deployer('shop'))], ['done', 'done'])
  assert.equal(await request(deployer('thief')), 'missing')
})
