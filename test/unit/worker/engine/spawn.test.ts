import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import type { EngineCommand } from '../../../../src/worker/engine/spawn/command.js'
import { parseLine } from '../../../../src/worker/engine/spawn/engine-log.js'
import { EngineSupervisor, type EngineHost } from '../../../../src/worker/engine/spawn/supervisor.js'
import { runFor } from '../../../lib/fakes/run-for.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const command: EngineCommand = {
  binary: '/usr/bin/dockerd',
  args: ['--mtu=1400'],
  config: '{}',
  configPath: '/c',
  socketPath: '/s',
}

/** A fake host with one engine process, which runs until the test ends it. */
class FakeHost implements EngineHost {
  left: { pid: number; command: EngineCommand } | undefined
  alive: number | undefined
  /** If true, started processes exit immediately. */
  isBroken = false
  readonly calls: string[] = []
  #lastPid = 100

  running() {
    return this.left
  }
  start(started: EngineCommand): number {
    this.#lastPid += 1
    this.alive = this.isBroken ? undefined : this.#lastPid
    this.calls.push(`start ${started.args.join(' ')}`)
    return this.#lastPid
  }
  reconfigure(pid: number, { config }: EngineCommand): void {
    this.calls.push(`reconfigure ${pid} ${config}`)
  }
  isAlive(pid: number): boolean {
    return pid === this.alive
  }
  signal(pid: number, signal: string): void {
    this.calls.push(`${signal} ${pid}`)
    if (signal === 'SIGTERM') this.alive = undefined
  }
  responds(): Promise<boolean> {
    return Promise.resolve(this.alive !== undefined)
  }
  logTail(): string {
    return 'no space left'
  }
  close(): void {
    this.calls.push('close')
  }
}

function setUp() {
  const env = new SimulatedEnv()
  const host = new FakeHost()
  return { env, host, supervisor: new EngineSupervisor(env, host, command) }
}
const never = new AbortController().signal

describe('the supervisor of a spawned engine', () => {
  test('starts it, and stops it with the daemon', async () => {
    const { host, supervisor } = setUp()
    await supervisor.start(never)
    await supervisor.stop()
    assert.deepEqual(host.calls, ['start --mtu=1400', 'SIGTERM 101', 'close'])
  })

  test('takes over a running engine with the same settings', async () => {
    const { host, supervisor } = setUp()
    host.left = { pid: 7, command: { ...command } }
    host.alive = 7
    await supervisor.start(never)
    assert.equal(supervisor.pid, 7)
    assert.deepEqual(host.calls, [])
  })

  test('restarts a running engine with other settings', async () => {
    const { host, supervisor } = setUp()
    host.left = { pid: 7, command: { ...command, config: '{"mtu":1}' } }
    host.alive = 7
    await supervisor.start(never)
    assert.deepEqual(host.calls, ['SIGTERM 7', 'start --mtu=1400'])
  })

  test('reports why it did not start', async () => {
    const { host, supervisor } = setUp()
    host.isBroken = true
    await assert.rejects(
      supervisor.start(never),
      /the engine \/usr\/bin\/dockerd did not start: no space left/,
    )
  })

  test('starts it again when it dies, with growing delays', async () => {
    const { env, host, supervisor } = setUp()
    await supervisor.start(never)
    host.isBroken = true
    host.alive = undefined
    // The supervisor notices an exit within 0.25 s, then waits 0.5, 1, 2 and 4 s between restarts.
    await runFor(env, 8_000)
    assert.equal(host.calls.length, 1 + 4)
    await runFor(env, 8_000)
    assert.equal(host.calls.length, 1 + 5)
    host.isBroken = false
    await runFor(env, 30_000)
    assert.equal(host.calls.length, 1 + 6)
    assert.equal(supervisor.pid, host.alive)
    await runFor(env, 60_000)
    assert.equal(host.calls.length, 1 + 6)
    await supervisor.stop()
  })

  test('passes a new configuration to it', async () => {
    const { host, supervisor } = setUp()
    await supervisor.start(never)
    supervisor.reload('{"debug":true}')
    assert.deepEqual(host.calls.slice(1), ['reconfigure 101 {"debug":true}', 'SIGHUP 101'])
  })
})

test("dockerd's log lines are parsed into level, message and fields", () => {
  assert.deepEqual(parseLine('time="2026-01-01T00:00:00Z" level=warning msg="a \\"b\\"" error="x y" id=7'), {
    level: 'warn',
    message: 'a "b"',
    fields: { error: 'x y', id: '7' },
  })
  assert.equal(parseLine('failed to start daemon: level=info'), undefined)
})
