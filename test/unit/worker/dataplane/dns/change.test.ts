import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, appendFileSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { silentLog } from '../../../../../src/env/log.js'
import { changesNothing, diffDns, DnsState } from '../../../../../src/worker/dataplane/dns/change.js'
import { emptyDnsConfig, planDns, type DnsConfig } from '../../../../../src/worker/dataplane/dns/config.js'
import { DnsSupervisor } from '../../../../../src/worker/dataplane/dns/supervisor.js'
import { eventually } from '../../../../lib/eventually.js'
import { endpoint, networkTable, networkTables, service } from '../../../../lib/fakes/network-tables.js'
import { seededRandom, SimulatedEnv } from '../../../../lib/fakes/simulated-env.js'
import { DnsJournal } from '../../../../../src/worker/dataplane/dns/journal.js'

/** Returns the DNS configuration of a host with these containers, spread round robin over the networks. */
function hostWith(numbers: readonly number[], networkCount: number, version = ''): DnsConfig {
  const networkOf = (n: number) => `net${n % networkCount}`
  const rowsOf = (id: string) => numbers.filter((n) => networkOf(n) === id)
  const tables = networkTables(
    [...new Set(numbers.map(networkOf))].map((id) =>
      networkTable(
        { id },
        rowsOf(id).map((n) => endpoint(`task${n}`, [`10.0.0.${n}`], { names: [`web${n}${version}`] })),
        rowsOf(id).map((n) => service(`service${n}`, [])),
      ),
    ),
  )
  const networks = new Map([...tables.networks].map(([id, { network }]) => [id, network]))
  const common = { device: 'vo1', mac: '', addresses: [] }
  const endpoints = numbers.map((n) => ({
    ...common,
    id: `${n}`,
    networkId: networkOf(n),
    sandbox: `/ns/${n}`,
  }))
  return planDns({ tables, networks, endpoints, announced: new Set() }, emptyDnsConfig)
}

const upTo = (count: number) => Array.from({ length: count }, (_, n) => n)

const withoutOrder = ({ zones, sandboxes }: DnsConfig) => ({
  zones: new Set(
    zones.map((zone) => ({ ...zone, endpoints: new Set(zone.endpoints), services: new Set(zone.services) })),
  ),
  sandboxes: new Set(sandboxes.map(({ path, networkIds }) => ({ path, networkIds }))),
})

test('the change for one more container is as small on a full host as on an empty one', () => {
  const changeOn = (numbers: readonly number[]) =>
    diffDns(hostWith(numbers, 50), hostWith([...numbers, 200], 50))
  assert.deepEqual(changeOn(upTo(200)), changeOn([]))
  assert.ok(changesNothing(diffDns(hostWith(upTo(5), 2), hostWith(upTo(5), 2))))
})

test('applying the changes yields the same configuration as planning it', () => {
  const random = seededRandom(1)
  const state = new DnsState()
  let before = emptyDnsConfig
  for (let round = 0; round < 100; round++) {
    const numbers = upTo(8).filter(() => random() < 0.5)
    const after = hostWith(numbers, random() < 0.8 ? 3 : 2, random() < 0.8 ? '' : 'b')
    state.apply(diffDns(before, after))
    const applied = { zones: [...state.zones.values()], sandboxes: [...state.sandboxes.values()] }
    assert.deepEqual(withoutOrder(applied), withoutOrder(after))
    before = after
  }
})

function newFile(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), 'skep-dns-file-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const path = join(directory, 'dns.json')
  return { path, file: new DnsJournal(new SimulatedEnv(), path) }
}

test(
  'a change adds only its own size to the file, which has the last configuration and stays bounded',
  { skip: process.platform !== 'linux' },
  async (t) => {
    const { path, file } = newFile(t)
    const [fewer, more] = [hostWith(upTo(99), 2), hostWith(upTo(100), 2)]
    await file.save(fewer)
    const { ino, size } = statSync(path)
    await file.save(more, diffDns(fewer, more))
    assert.equal(statSync(path).ino, ino)
    const addedBytes = statSync(path).size - size
    assert.ok(addedBytes < size / 20, `${addedBytes} of ${size} bytes`)
    for (let round = 0; round < 150; round++) {
      void file.save(fewer, diffDns(more, fewer))
      await file.save(more, diffDns(fewer, more))
    }
    assert.ok(statSync(path).size < size + 201 * addedBytes)
    appendFileSync(path, '{"zones":{"put":[{"netw')
    assert.deepEqual(withoutOrder(file.read()), withoutOrder(JSON.parse(JSON.stringify(more)) as DnsConfig))
  },
)

test('a change brings back a deleted file', { skip: process.platform !== 'linux' }, async (t) => {
  const { path, file } = newFile(t)
  const [fewer, more] = [hostWith([1], 2), hostWith([1, 2], 2)]
  await file.save(fewer)
  rmSync(path)
  await file.save(more, diffDns(fewer, more))
  assert.equal(file.read().sandboxes.length, 2)
})

test(
  'a file that cannot be written fails no container, and a stop repairs it',
  { skip: process.platform !== 'linux' },
  async (t) => {
    const { path, file } = newFile(t)
    await file.save(hostWith([1, 2], 2))
    const warn = t.mock.method(silentLog, 'warn')
    const supervisor = new DnsSupervisor(new SimulatedEnv(), dirname(path))
    mkdirSync(`${path}.new`)
    await supervisor.update({ tables: undefined, networks: new Map(), endpoints: [], announced: new Set() })
    await eventually('the failed write', () => warn.mock.callCount() > 0)
    assert.equal(supervisor.problem('/ns/1'), undefined)
    rmSync(`${path}.new`, { recursive: true })
    await supervisor.close()
    assert.deepEqual(file.read(), emptyDnsConfig)
  },
)

test("a change of only a zone's name, its containers, its services or the sandboxes is a change", () => {
  const before = hostWith([1], 1)
  for (const rest of [{ name: 'new' }, { endpoints: [] }, { services: [] }]) {
    const zones = before.zones.map((zone) => ({ ...zone, ...rest }))
    assert.equal(changesNothing(diffDns(before, { ...before, zones })), false)
  }
  assert.equal(changesNothing(diffDns(before, { ...before, sandboxes: [] })), false)
})
