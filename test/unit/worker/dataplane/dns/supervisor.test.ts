import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import type { DnsChange } from '../../../../../src/worker/dataplane/dns/change.js'
import { DnsConfigFile } from '../../../../../src/worker/dataplane/dns/config-file.js'
import type { DnsInput } from '../../../../../src/worker/dataplane/dns/config.js'
import { MonitorProcess } from '../../../../../src/worker/dataplane/dns/monitor-process.js'
import { HostResolvers } from '../../../../../src/worker/dataplane/dns/monitor/host-resolvers.js'
import { DnsSupervisor } from '../../../../../src/worker/dataplane/dns/supervisor.js'
import { eventually } from '../../../../lib/eventually.js'
import { networkTable, networkTables } from '../../../../lib/network-tables.js'
import { SimulatedEnv } from '../../../../lib/simulated-env.js'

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

function aFolder(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'skep-dns-'))
  t.after(() => rmSync(folder, { recursive: true }))
  return folder
}

function aSupervisor(t: TestContext) {
  const [env, folder] = [new SimulatedEnv(), aFolder(t)]
  const changes: DnsChange[] = []
  const monitor = {
    isAlive: true,
    problems: {},
    change: (change: DnsChange) => Promise.resolve(void changes.push(change)),
    release: t.mock.fn(),
  }
  const failures: Error[] = []
  const start = t.mock.method(MonitorProcess, 'start', () => {
    const failure = failures.shift()
    return failure === undefined ? Promise.resolve(monitor) : Promise.reject(failure)
  })
  return { env, folder, changes, monitor, failures, start, supervisor: new DnsSupervisor(env, folder) }
}

test('the DNS server starts with the first container, and each change is sent and stored once', async (t) => {
  const { folder, changes, monitor, start, supervisor } = aSupervisor(t)
  await supervisor.update(inputWith())
  assert.deepEqual([start.mock.callCount(), readdirSync(folder)], [0, []])
  for (const sandboxes of [['a'], ['a', 'b'], ['a', 'b']]) await supervisor.update(inputWith(...sandboxes))
  assert.deepEqual([start.mock.callCount(), changes.map(({ sandboxes }) => sandboxes.put.length)], [1, [1]])
  const { sandboxes } = await new DnsConfigFile(join(folder, 'dns.json')).read()
  assert.deepEqual(
    sandboxes.map(({ path }) => path),
    ['a', 'b'],
  )
  await supervisor.remove()
  assert.deepEqual([monitor.release.mock.callCount(), readdirSync(folder)], [1, []])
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

test("the host's first three resolvers are read once a second, and kept while the file is missing", (t) => {
  const [env, path] = [new SimulatedEnv(), join(aFolder(t), 'resolv.conf')]
  const resolvers = new HostResolvers(env, path)
  const later = () => {
    env.advance(1000)
    return resolvers.current().join(' ')
  }
  assert.equal(later(), '127.0.0.1')
  writeFileSync(
    path,
    '# nameserver ::9\nnameserver name\n nameserver  ::1\nnameserver ::2\nnameserver ::3\nnameserver ::4',
  )
  assert.deepEqual([resolvers.current(), later()], [['127.0.0.1'], '::1 ::2 ::3'])
  rmSync(path)
  assert.equal(later(), '::1 ::2 ::3')
  writeFileSync(path, '')
  assert.equal(later(), '127.0.0.1')
})
