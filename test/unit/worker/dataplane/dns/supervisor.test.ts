import assert from 'node:assert/strict'
import childProcess, { ChildProcess } from 'node:child_process'
import fs, { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import files from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { PassThrough } from 'node:stream'
import { test, type TestContext } from 'node:test'
import { silentLog } from '../../../../../src/env/log.js'
import type { DnsChange } from '../../../../../src/worker/dataplane/dns/change.js'
import { emptyDnsConfig, type DnsInput } from '../../../../../src/worker/dataplane/dns/config.js'
import { MonitorProcess, retireMonitor } from '../../../../../src/worker/dataplane/dns/monitor-process.js'
import type { MonitorRequest } from '../../../../../src/worker/dataplane/dns/protocol.js'
import { DnsSupervisor } from '../../../../../src/worker/dataplane/dns/supervisor.js'
import { eventually } from '../../../../lib/eventually.js'
import { networkTable, networkTables } from '../../../../lib/fakes/network-tables.js'
import { SimulatedEnv } from '../../../../lib/fakes/simulated-env.js'
import { shareBuiltinMocks } from '../builtin-mocks.js'
import { DnsJournal } from '../../../../../src/worker/dataplane/dns/journal.js'

const table = networkTable({ id: 'net' })
const inputWith = (...sandboxes: string[]): DnsInput => ({
  tables: networkTables([table]),
  networks: new Map([['net', table.network]]),
  endpoints: sandboxes.map((id) => ({
    id,
    networkId: 'net',
    sandbox: id,
    device: id,
    mac: '',
    addresses: [],
  })),
  announced: new Set(),
})

function aDirectory(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'skep-dns-'))
  t.after(() => rmSync(directory, { recursive: true }))
  return directory
}

function aSupervisor(t: TestContext) {
  // The supervisor writes in the background, so it must stop before its directory goes.
  t.after(() => supervisor.close())
  const [env, directory] = [new SimulatedEnv(), aDirectory(t)]
  const supervisor = new DnsSupervisor(env, directory)
  const changes: DnsChange[] = []
  const monitor = {
    isAlive: true,
    problems: {},
    change: (change: DnsChange) => Promise.resolve(void changes.push(change)),
    release: t.mock.fn(),
  }
  // Hides the machine's processes, so that a bug cannot signal them.
  t.mock.method(files, 'readdir', () => Promise.resolve([]))
  shareBuiltinMocks(t)
  const failures: Error[] = []
  const start = t.mock.method(MonitorProcess, 'start', () => {
    const failure = failures.shift()
    return failure === undefined ? Promise.resolve(monitor) : Promise.reject(failure)
  })
  return { env, directory, changes, monitor, failures, start, supervisor }
}

test('the DNS server starts with the first network, and each change is sent and stored once', async (t) => {
  const { directory, changes, monitor, start, supervisor } = aSupervisor(t)
  await supervisor.update({ ...inputWith(), networks: new Map() })
  assert.deepEqual([start.mock.callCount(), readdirSync(directory)], [0, []])
  await supervisor.update(inputWith())
  assert.equal(start.mock.callCount(), 1)
  for (const sandboxes of [['a'], ['a', 'b'], ['a', 'b']]) await supervisor.update(inputWith(...sandboxes))
  assert.deepEqual(
    [start.mock.callCount(), changes.map(({ sandboxes }) => sandboxes.put.length)],
    [1, [1, 1]],
  )
  const file = new DnsJournal(new SimulatedEnv(), join(directory, 'dns.json'))
  await eventually('both containers in the file', () => file.read().sandboxes.length === 2)
  assert.equal(statSync(join(directory, 'dns.json')).mode & 0o777, 0o600)
  await supervisor.remove()
  assert.deepEqual([monitor.release.mock.callCount(), readdirSync(directory)], [1, []])
})

for (const damage of ['{"zones":[{"netw', '{}', '{"zones":{"put":[null]},"sandboxes":[]}'])
  test(`DNS works although dns.json holds ${damage}, and the file is replaced`, async (t) => {
    const { env, directory, start, supervisor } = aSupervisor(t)
    const path = join(directory, 'dns.json')
    const file = new DnsJournal(env, path)
    await file.save(emptyDnsConfig)
    writeFileSync(path, readFileSync(path, 'utf8').replace(/\n.*/, `\n${damage}`))
    await supervisor.update(inputWith('a'))
    assert.deepEqual([supervisor.warnings, start.mock.callCount()], [[], 1])
    await supervisor.close()
    assert.equal(file.read().sandboxes.length, 1)
  })

test('a DNS server that cannot start is reported and retried, and a dead one is replaced', async (t) => {
  const { env, monitor, failures, start, supervisor } = aSupervisor(t)
  failures.push(new Error('no memory'))
  await supervisor.update(inputWith('a'))
  assert.deepEqual(supervisor.warnings, ['containers cannot look up service names: no memory'])
  assert.match(supervisor.problem('a') ?? '', /no memory/)
  env.advance(2000)
  await eventually('the retry', () => supervisor.warnings.length === 0)
  Object.assign(monitor, { isAlive: false, problems: { a: 'no nftables' } })
  await supervisor.update(inputWith('a'))
  assert.deepEqual(
    [start.mock.callCount(), supervisor.warnings.length, supervisor.problem('b')],
    [3, 1, undefined],
  )
  assert.match(supervisor.problem('a') ?? '', /no nftables/)
})

test('a failed monitor is replaced without an update, and a closed supervisor starts none', async (t) => {
  const { env, monitor, failures, start, supervisor } = aSupervisor(t)
  assert.deepEqual([supervisor.warnings, supervisor.problem('a')], [[], undefined])
  await supervisor.update(inputWith('a'))
  const fail = () => {
    monitor.isAlive = false
    start.mock.calls[0]?.arguments[3]?.('it hangs')
  }
  failures.push(new Error('no memory'))
  fail()
  await eventually('the failed replacement', () => supervisor.warnings.length > 0)
  await supervisor.close()
  assert.deepEqual([env.nextDueMs(), monitor.release.mock.callCount()], [undefined, 1])
  fail()
  await supervisor.close()
  assert.equal(start.mock.callCount(), 2)
})

/** Replaces the monitor's process with an object that responds while `isResponding` is true. */
function aMonitorProcess(t: TestContext) {
  const env = new SimulatedEnv()
  const path = join(aDirectory(t), 'dns.json')
  const child = Object.assign(new ChildProcess(), {
    isResponding: true,
    requests: [] as string[],
    connected: true,
    stderr: new PassThrough(),
    kill: t.mock.fn(),
    disconnect: () => Object.assign(child, { connected: false }),
    send({ id, request }: { id: number; request: MonitorRequest }) {
      child.requests.push(request.type)
      if (child.isResponding) child.emit('message', { id, response: { problems: { a: request.type } } })
    },
  })
  const spawn = t.mock.method(childProcess, 'spawn', () => child)
  // Without this, the search for earlier monitors would read the command line of every process.
  const processes: string[] = []
  t.mock.method(files, 'readdir', () => Promise.resolve(processes))
  shareBuiltinMocks(t)
  const failures: string[] = []
  const start = () => MonitorProcess.start(env, path, emptyDnsConfig, (reason) => failures.push(reason))
  return { env, path, child, spawn, processes, failures, start }
}

test('a monitor is pinged every 2 s, fails after three missed pings, and is killed a minute later', async (t) => {
  const { env, child, failures, start } = aMonitorProcess(t)
  const monitor = await start()
  assert.deepEqual(monitor.problems, { a: 'change' })
  await env.advanceAsync(10_000)
  assert.deepEqual(
    [child.requests.join(' '), monitor.problems],
    ['change ping ping ping ping ping', { a: 'ping' }],
  )
  child.isResponding = false
  await env.advanceAsync(6000)
  assert.equal(monitor.isAlive, true)
  await env.advanceAsync(2000)
  child.emit('exit', 1, null)
  assert.deepEqual(
    [failures, monitor.isAlive, child.connected],
    [['skep-dns does not respond'], false, false],
  )
  await env.advanceAsync(60_000)
  assert.deepEqual(
    [child.kill.mock.calls.map((call) => call.arguments), child.requests.length],
    [[['SIGKILL']], 9],
  )
})

test('a monitor outlives skepd: it runs detached, and a release neither fails nor kills it', async (t) => {
  const { env, path, child, spawn, failures, start } = aMonitorProcess(t)
  const monitor = await start()
  const [, args, options] = spawn.mock.calls[0]?.arguments ?? []
  assert.deepEqual(
    [args?.at(-1), options?.detached, Object.keys(options?.env ?? {})],
    [path, true, ['PATH', 'MALLOC_ARENA_MAX']],
  )
  monitor.release()
  child.emit('exit', 0, null)
  assert.deepEqual(
    [failures, env.nextDueMs(), child.connected, child.stderr.destroyed],
    [[], undefined, false, true],
  )
})

test('a monitor that does not start is reported with the best reason there is', async (t) => {
  const stderr = 'at file.js: Error here\nTypeError: no koffi\n  at line 1'
  for (const [end, reason] of [
    [(child: ChildProcess) => child.emit('error', new Error('ENOMEM')), 'ENOMEM'],
    [(child: ChildProcess) => child.emit('exit', 1, null), 'skep-dns ended with 1'],
    [(child: ChildProcess) => child.emit('exit', null, 'SIGKILL'), 'skep-dns ended with SIGKILL'],
    [(child: ChildProcess) => child.stderr?.emit('data', Buffer.from(stderr)), 'TypeError: no koffi'],
    [() => undefined, 'the DNS process has ended'],
  ] as const) {
    await t.test(reason, async (t) => {
      const { env, child, failures, start } = aMonitorProcess(t)
      child.isResponding = false
      const started = start()
      // A monitor may miss 30 pings while it starts.
      await env.advanceAsync(60_000)
      end(child)
      child.emit('disconnect')
      await assert.rejects(started, { message: reason })
      assert.deepEqual(failures, [])
    })
  }
})

test('earlier monitors of the same directory stand by, and are stopped once the new one serves', async (t) => {
  const { env, path, child, processes, start } = aMonitorProcess(t)
  const commandLines = new Map([
    ['/proc/11/cmdline', `node\0/old/dns-monitor.js\0${path}\0`],
    ['/proc/12/cmdline', 'node\0/old/dns-monitor.js\0/other/dns.json\0'],
    ['/proc/13/cmdline', `cat\0${path}\0`],
    ['/proc/NaN/cmdline', `node\0/old/dns-monitor.js\0${path}\0`],
  ])
  const read = (file: string) => {
    const line = commandLines.get(file)
    if (line === undefined) throw Object.assign(new Error(file), { code: 'ENOENT' })
    return line
  }
  processes.push('self', '11', '12', '13', '14')
  t.mock.method(files, 'readFile', async (file: string) => read(file))
  t.mock.method(fs, 'readFileSync', read)
  shareBuiltinMocks(t)
  const kill = t.mock.method(process, 'kill', (pid: number, signal: string) =>
    child.requests.push(`${signal} ${pid}`),
  )
  await start()
  assert.deepEqual(child.requests.splice(0), ['SIGHUP 11', 'change', 'SIGTERM 11', 'SIGCONT 11'])
  // These processes have exited, or another program has their ID by now.
  for (const pid of [13, 14]) retireMonitor(pid, path)
  await new DnsSupervisor(env, dirname(path)).remove()
  assert.deepEqual(child.requests, ['SIGTERM 11', 'SIGCONT 11'])
  kill.mock.mockImplementation(() => assert.fail('not permitted'))
  assert.throws(() => retireMonitor(11, path), /not permitted/)
})

test('the log reports each new failure of the DNS server once', async (t) => {
  const error = t.mock.method(silentLog, 'error')
  const { env, failures, supervisor } = aSupervisor(t)
  for (const message of ['no memory', 'no memory', 'no koffi']) {
    failures.push(new Error(message))
    await supervisor.update(inputWith('a'))
  }
  assert.deepEqual(
    error.mock.calls.map((call) => call.arguments[0]),
    [{ err: 'no memory' }, { err: 'no koffi' }],
  )
  await supervisor.update(inputWith('a'))
  assert.equal(env.nextDueMs(), undefined)
})
