import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EngineRequest } from '../../../../src/client/transport.js'
import { localImageTag } from '../../../../src/model/images/local-images.js'
import { memoryFiles } from '../../../../src/cli/sim/memory-files.js'
import { EngineCache } from '../../../../src/features/images/worker/engine-cache.js'
import { EngineImages } from '../../../../src/features/images/worker/engine-images.js'
import { RegistryLink } from '../../../../src/features/images/worker/engine-link.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { FakeEngine } from '../../routes/fake-backend.js'

const id = `sha256:${'a'.repeat(64)}`
const [ours, copy, unused] = [localImageTag(id), localImageTag(id, 'copy'), localImageTag(id, 'unused')]
const minute = 60_000

/** Creates a node whose engine has the classic image store and one image. */
function setUp(tags: readonly string[], isBuilt: boolean, digests: readonly string[] = []) {
  const env = new SimulatedEnv()
  const image = { tags: [...tags], exists: true, hasContainer: false, lastTagTime: '1' }
  function respond(method: string, { pathname, searchParams: query }: URL): unknown {
    if (pathname === '/info') return {}
    if (pathname === '/containers/json') return image.hasContainer ? [{ Id: 'c1', ImageID: id }] : []
    if (pathname === '/images/json')
      return image.exists
        ? [
            {
              Id: id,
              RepoTags: image.tags,
              RepoDigests: digests,
              Labels: isBuilt ? { 'skep.built': 'true' } : null,
            },
          ]
        : []
    if (method === 'GET')
      return { Id: id, Os: 'linux', Architecture: 'amd64', Metadata: { LastTagTime: image.lastTagTime } }
    if (method === 'POST') {
      image.tags = [...new Set([...image.tags, `${query.get('repo')}:${query.get('tag')}`])]
      return {}
    }
    assert.equal(String(query), 'noprune=1', 'a removal must keep the build cache, and must not be forced')
    image.tags = image.tags.filter((tag) => pathname !== `/images/${tag}`)
    image.exists = image.tags.length > 0
    return []
  }
  const images = new EngineImages(
    env,
    Object.assign(new FakeEngine(), {
      kind: 'docker' as const,
      call: ({ method, path }: EngineRequest) => {
        const body = Buffer.from(JSON.stringify(respond(method, new URL(path, 'http://engine'))))
        return Promise.resolve({ status: 200, headers: {}, body })
      },
    }),
  )
  const host = env.withFiles(memoryFiles())
  const cache = new EngineCache(host, images, new RegistryLink(host, images, 'images'), 'images')
  /** Advances the clock, runs a sweep, and returns the remaining tags. */
  async function sweep(afterMs: number, wanted: readonly string[] = []) {
    env.advance(afterMs)
    assert.deepEqual(
      await cache.sweep((digest) => wanted.includes(digest)),
      image.tags.includes(ours) ? [id] : [],
    )
    return image.exists ? image.tags : 'gone'
  }
  return { image, sweep }
}

const cases: readonly (readonly [string, string[], isBuilt: boolean, afterMs: number, string[] | 'gone'])[] =
  [
    ['a copy goes', [ours, copy], false, 0, 'gone'],
    [
      'the tag of an interrupted push goes',
      ['mine:1', '127.0.0.1:40000/skep-transfer:1'],
      false,
      0,
      ['mine:1'],
    ],
    ['half a copy goes', [copy], false, 0, 'gone'],
    ['a copy that a user has tagged stays', [ours, copy, 'mine:1'], true, 0, ['mine:1']],
    ['a former build goes', [ours], true, 0, 'gone'],
    ['the latest build stays', ['web:latest', ours], true, 0, ['web:latest']],
    ['a former build that a user has tagged stays', ['web:good', ours], true, 0, ['web:good']],
    [
      'a build that a user has tagged stays',
      ['web:latest', 'mine:1', ours],
      true,
      0,
      ['web:latest', 'mine:1'],
    ],
    ['a build that was replaced before any deployment goes after an hour', [], true, 60 * minute, 'gone'],
    ['a build that waits for its deployment stays', ['web:latest'], true, 0, ['web:latest']],
    ["a user's image stays", ['mine:1', ours], false, 0, ['mine:1']],
    ["a user's image stays after its tag has moved", [ours], false, 0, [unused]],
    [
      'the tag that stood for a pruned name goes after an hour',
      ['mine:1', localImageTag(id, 'pinned')],
      false,
      60 * minute,
      ['mine:1'],
    ],
    ["a user's image without a tag stays", [], false, 0, []],
  ]
for (const [name, tags, isBuilt, afterMs, expected] of cases) {
  test(`without a revision, ${name}`, async () => {
    const { sweep } = setUp(tags, isBuilt)
    if (afterMs > 0) assert.deepEqual([await sweep(0), await sweep(afterMs - 1)], [tags, tags])
    assert.deepEqual(await sweep(1), expected)
    assert.deepEqual(await sweep(1000 * minute), expected)
  })
}

test('a copy stays while a revision or a container uses it', async () => {
  const { image, sweep } = setUp([ours, copy], false)
  assert.deepEqual(await sweep(minute, [id]), [ours, copy])
  image.hasContainer = true
  assert.deepEqual(await sweep(minute), [ours, copy])
})

test('a sweep that has nothing to remove lists no containers', async (t) => {
  const list = t.mock.method(EngineImages.prototype, 'idsInUse')
  await setUp([ours, copy], false).sweep(minute, [id])
  assert.equal(list.mock.callCount(), 0)
})

test('a build from the cache restarts the grace period', async () => {
  const { image, sweep } = setUp([], true)
  await sweep(0)
  image.lastTagTime = '2'
  assert.deepEqual([await sweep(60 * minute), await sweep(60 * minute)], [[], 'gone'])
})

test('a build that was pulled by digest stays', async () => {
  const after = async (reference: string) => {
    const { sweep } = setUp([], true, [reference])
    await sweep(0)
    return sweep(60 * minute)
  }
  assert.deepEqual([await after(`reg.example/app@${id}`), await after('<none>@<none>')], [[], 'gone'])
})
