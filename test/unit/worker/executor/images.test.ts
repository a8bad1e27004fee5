import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { memoryFiles } from '../../../../src/cli/sim/memory-files.js'
import { silentLog } from '../../../../src/env/log.js'
import { systemEnv } from '../../../../src/env/system.js'
import { EngineApi } from '../../../../src/worker/engine/api.js'
import { ImageCache } from '../../../../src/worker/executor/dockerd/image-cache.js'
import { PullRecords } from '../../../../src/worker/executor/dockerd/pull-records.js'
import { Images, type ImagesOptions } from '../../../../src/worker/executor/dockerd/images.js'
import { TaskError } from '../../../../src/worker/executor/index.js'
import { registryAuthHeader } from '../../../../src/worker/executor/registry/credentials.js'
import { aTask } from '../../../contract/executor-suite.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { FakeEngine } from '../../routes/fake-backend.js'

const never = new AbortController().signal
const image = 'registry.example.com/app:1'
const refused = 'unauthorized: authentication required'

/** A fake engine and registry. Tests choose which credentials work, and whether the image exists locally. */
class FakeApi {
  readonly logins: (string | undefined)[] = []
  local = false
  /** Returns the error message for a pull with these credentials, or undefined if the pull succeeds. */
  readonly pullError: (login: string | undefined) => string | undefined

  constructor(pullError: FakeApi['pullError']) {
    this.pullError = pullError
  }

  hasImage(): Promise<boolean> {
    return Promise.resolve(this.local)
  }

  retag(): Promise<boolean> {
    return Promise.resolve(false)
  }

  pullImage(_image: string, login: string | undefined): Promise<void> {
    this.logins.push(login)
    const error = this.pullError(login)
    return error === undefined ? Promise.resolve() : Promise.reject(new Error(error))
  }
}

const ensure = (api: FakeApi, options: ImagesOptions = {}, name = image, signal = never) =>
  new Images(systemEnv(silentLog), api, options).ensure(
    name,
    { ...aTask({ Image: name }), registryAuth: 'of the service' },
    signal,
  )
const fails = (attempt: Promise<unknown>, text: string) =>
  assert.rejects(attempt, new TaskError(text, { failure: 'image' }))

describe('pinned images after a failed pull', () => {
  const pinned = `${image}@sha256:${'0'.repeat(64)}`
  const obtain = (name: string, requestImage: () => Promise<boolean>) =>
    new Images(systemEnv(silentLog), new FakeApi(() => refused), {}).obtain(
      name,
      aTask({ Image: name }),
      { requestImage },
      never,
    )

  it('come from another node, unlike images without a digest', async () => {
    assert.match(await obtain(pinned, () => Promise.resolve(true)), /^skep.invalid\/pinned:[0-9a-f]{64}$/)
    await fails(
      obtain(image, () => assert.fail('asked')),
      `No such image: ${image} (${refused})`,
    )
  })

  it('come from the container of another task, if a prune has taken their name', async () => {
    const env = new SimulatedEnv()
    const obtainBeside = async (createdFrom: string) => {
      const engine = new FakeEngine()
      const State = { Status: 'running', Running: true, Pid: 1, ExitCode: 0, Error: '', StartedAt: '' }
      engine.respond = ({ method, path }) => {
        if (path.startsWith('/containers/json'))
          return { status: 200, json: [{ Id: 'c', Image: 'sha256:1', ImageID: 'sha256:1' }] }
        if (path === '/containers/c/json')
          return {
            status: 200,
            json: { Id: 'c', State, NetworkSettings: {}, Config: { Image: createdFrom, Tty: false } },
          }
        return method === 'POST' && path.startsWith('/images/sha256:1/tag') ? { status: 201 } : undefined
      }
      const cache = new ImageCache(new EngineApi(engine), new PullRecords(env, memoryFiles(), 'pulls'))
      const requestImage = () => Promise.resolve(false)
      const name = await new Images(env, cache, {}).obtain(
        pinned,
        aTask({ Image: pinned }),
        { requestImage },
        never,
      )
      assert.ok(engine.calls.at(-1)?.path.endsWith(`&tag=${name.split(':')[1]}`))
      return name
    }
    const tag = await obtainBeside(pinned)
    assert.equal(await obtainBeside(tag), tag, 'the next prune takes that tag too')
    await assert.rejects(obtainBeside(image), /No such image/)
  })

  it("fail with the registry's error first", async () => {
    const text = `No such image: ${pinned} (${refused})`
    await fails(
      obtain(pinned, () => Promise.resolve(false)),
      text,
    )
    await fails(
      obtain(pinned, () => Promise.reject(new Error('no room'))),
      `${text}; a copy from another node failed: no room`,
    )
  })
})

describe('images of tasks', () => {
  const login = { username: 'node', password: 'secret' }
  const header = registryAuthHeader(login)

  it('are pulled with the login of the service, without asking the node for one', async () => {
    const api = new FakeApi(() => undefined)
    await ensure(api, { credentials: { find: () => assert.fail('asked') } })
    assert.deepEqual(api.logins, ['of the service'])
  })

  it('are pulled for a migrated task only if the engine lacks them', async () => {
    const task = { ...aTask({ Image: image }), migrated: { volumes: [] } }
    for (const local of [true, false]) {
      const api = Object.assign(new FakeApi(() => undefined), { local })
      await new Images(systemEnv(silentLog), api, {}).ensure(image, task, never)
      assert.equal(api.logins.length, local ? 0 : 1)
    }
  })

  it('are pulled once for all tasks that ask at the same time with the same login', async () => {
    const api = new FakeApi(() => undefined)
    const images = new Images(systemEnv(silentLog), api, {})
    const ask = (registryAuth: string) =>
      images.ensure(image, { ...aTask({ Image: image }), registryAuth }, never)
    await Promise.all(['a', 'a', 'b', 'a'].map(ask))
    assert.deepEqual(api.logins, ['a', 'b'])
    await ask('a')
    assert.deepEqual(api.logins, ['a', 'b', 'a'], 'the tag may have moved')
  })

  it("are pulled with the node's login if the registry rejects the service's", async () => {
    const api = new FakeApi((used) => (used === header ? undefined : refused))
    const asked: string[] = []
    const credentials = {
      find: (registry: string) => {
        asked.push(registry)
        return Promise.resolve(login)
      },
    }
    await ensure(api, { credentials })
    assert.deepEqual(api.logins, ['of the service', header])
    assert.deepEqual(asked, ['registry.example.com'])
  })

  it('are not requested again if another login cannot help', async () => {
    const api = new FakeApi(() => 'dial tcp 10.0.0.1:443: connect: connection refused')
    await fails(
      ensure(api, { credentials: { find: () => assert.fail('asked') } }),
      `No such image: ${image} (dial tcp 10.0.0.1:443: connect: connection refused)`,
    )
  })

  it('fail with the reason: rejected once, rejected twice, or a broken helper', async () => {
    const api = new FakeApi(() => refused)
    await fails(ensure(api), `No such image: ${image} (${refused})`)
    await fails(
      ensure(api, { credentials: { find: () => Promise.resolve(login) } }),
      `No such image: ${image} (with this node's own login: ${refused})`,
    )
    await fails(
      ensure(api, { credentials: { find: () => Promise.reject(new Error('docker-credential-x failed')) } }),
      `No such image: ${image} (${refused}; docker-credential-x failed)`,
    )
  })

  it('fall back to the local copy if the registry does not respond', async () => {
    const api = new FakeApi(() => 'no route to host')
    api.local = true
    await ensure(api)
    assert.equal(api.logins.length, 1)
  })

  it('are not pulled again if their digest matches', async () => {
    const api = new FakeApi(() => undefined)
    api.local = true
    await ensure(api, {}, `${image}@sha256:${'0'.repeat(64)}`)
    assert.deepEqual(api.logins, [])
  })

  it('do not wait for a helper when the task is aborted', async () => {
    const stop = new AbortController()
    const reason = new Error('given up')
    const find = () => {
      stop.abort(reason)
      return new Promise<never>(() => undefined)
    }
    const ensuring = ensure(new FakeApi(() => refused), { credentials: { find } }, image, stop.signal)
    await assert.rejects(ensuring, (error) => error === reason)
  })
})
