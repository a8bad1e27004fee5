import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { standaloneContainers, stopStandalone } from '../../../../src/cli/migrate/host/containers.js'
import { taskIdLabel } from '../../../../src/worker/executor/container-config.js'
import { fakeApi } from './fixture.js'

const containers = [
  { Id: 'task', Labels: { [taskIdLabel]: 'a' } },
  { Id: 'plain' },
  { Id: 'stopped', State: 'exited' },
  { Id: 'crashing', State: 'restarting' },
  { Id: 'paused', State: 'paused' },
  { Id: 'once', HostConfig: { AutoRemove: true } },
  { Id: 'sidecar', HostConfig: { NetworkMode: 'container:plain' } },
  { Id: 'sniffer', HostConfig: { NetworkMode: 'container:task' } },
  { Id: 'debugger', HostConfig: { PidMode: 'container:once' } },
].map((one) => ({ Names: [`/${one.Id}`], State: 'running', HostConfig: {}, ...one }))

function anEngine() {
  const stopped: string[] = []
  const engine = fakeApi((method, { pathname, searchParams }) => {
    const [, kind, id = ''] = pathname.split('/')
    if (kind === 'networks') return []
    if (method === 'POST') return stopped.push(id)
    if (id !== 'json') return containers.find(({ Id }) => Id === id)
    const { status } = JSON.parse(searchParams.get('filters') ?? '') as { status: string[] }
    return containers.filter(({ State }) => status.includes(State)).reverse()
  })
  return { engine, stopped }
}

describe('containers that are no tasks', () => {
  it('return oldest first, also if they wait for their next restart', async () => {
    const { returning } = await standaloneContainers(anEngine().engine)
    assert.deepEqual(returning, ['plain', 'crashing', 'sidecar'])
  })

  it('are named if they cannot return', async () => {
    const { lost } = await standaloneContainers(anEngine().engine)
    assert.deepEqual(
      lost.map(({ name, reason }) => `${name}: ${/paused|--rm|namespace/.exec(reason)?.[0]}`),
      ['paused: paused', 'once: --rm', 'sniffer: namespace', 'debugger: namespace'],
    )
  })

  it('stop only if they return or are named', async () => {
    const { engine, stopped } = anEngine()
    const { returning, lost } = await standaloneContainers(engine)
    await stopStandalone(engine)
    assert.deepEqual(stopped.sort(), [...returning, ...lost.map(({ name }) => name)].sort())
  })
})
