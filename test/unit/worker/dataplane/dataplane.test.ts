import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { NamespaceFile } from '../../../../src/worker/dataplane/apply/namespace-file.js'
import { ProgramError } from '../../../../src/worker/dataplane/apply/programs.js'
import { KernelDataPath } from '../../../../src/worker/dataplane/dataplane.js'
import { Tunnel } from '../../../../src/worker/dataplane/encryption/tunnel.js'
import type { LocalEndpoint } from '../../../../src/worker/dataplane/local-endpoint.js'
import { Parts } from '../../../../src/worker/dataplane/parts.js'
import { emptyNamespace } from '../../../../src/worker/dataplane/plan/desired.js'
import { endpoint, networkTable, networkTables, service } from '../../../lib/network-tables.js'
import { SimulatedEnv } from '../../../lib/simulated-env.js'
import { ScriptedPrograms } from './scripted-programs.js'

const table = networkTable(
  { id: 'web' },
  [2, 3].map((at) => endpoint(`t${at}`, [`10.0.1.${at}`], { nodeId: `node-${at}`, serviceId: 'api' })),
  [service('api', ['10.0.1.100'])],
)
const { network } = table
const nodes = new Map(
  [1, 2, 3].map((index) => [`node-${index}`, { id: `node-${index}`, index, addr: `192.0.2.${index}` }]),
)
const tables = { ...networkTables([table]), nodes }
const local: LocalEndpoint = {
  id: 'e1',
  networkId: 'web',
  sandbox: 's',
  device: 'sko1',
  mac: '02:42:0a:00:01:09',
  addresses: ['10.0.1.9'],
}

/** A data path whose commands reach no kernel. Each namespace has the device `sko1`. */
async function aHost(t: TestContext) {
  t.mock.method(NamespaceFile.prototype, 'ensure', () => Promise.resolve('found'))
  t.mock.method(NamespaceFile.prototype, 'exists', () => Promise.resolve(true))
  // This would look for the namespaces of the machine.
  t.mock.method(Parts.prototype, 'removeOthers', () => Promise.resolve())
  const env = new SimulatedEnv()
  const stateDir = mkdtempSync(join(tmpdir(), 'skep-dataplane-'))
  const programs = new ScriptedPrograms({
    'list chains': '{"nftables":[]}',
    '-j addr show': JSON.stringify([{ ifname: 'eth0', mtu: 9000, addr_info: [{ local: '192.0.2.1' }] }]),
    '-d -batch': '[{"ifname":"sko1"}]',
  })
  const facts = { ipv6: false, hostIpv6: false, idleTimeouts: true, broadcast: false, wireguard: undefined }
  const release = t.mock.fn(() => Promise.resolve())
  const start = async () => {
    const tunnel = await Tunnel.open({ env, programs, kind: undefined })
    const started = new KernelDataPath(
      { env, addr: '', stateDir, libc: undefined },
      programs,
      facts,
      tunnel,
      release,
    )
    t.after(() => started.close())
    await started.start()
    return started
  }
  const dataPath = await start()
  t.after(() => rmSync(stateDir, { recursive: true }))
  await dataPath.setTables(tables)
  return { env, programs, stateDir, release, dataPath, start }
}

test('networks and endpoints reach the kernel, survive a restart, and end with the swarm', async (t) => {
  const { programs, stateDir, release, dataPath, start } = await aHost(t)
  assert.deepEqual([dataPath.description, dataPath.mtu(network)], [{ addr: '' }, 8950])
  await assert.rejects(dataPath.attach(local), /network web is not open/)
  await dataPath.openNetwork(network)
  assert.equal(
    programs.take(/^ip link add vx0 netns sk-web .* id 4097 dstport 4789 local 192.0.2.1/).length,
    1,
  )
  await dataPath.attach(local)
  assert.match(programs.take().join(), /route replace 10.0.1.9\/32 table main dev sko1/)
  await dataPath.setTables(tables)
  assert.deepEqual(programs.take(), [])
  await Promise.all([dataPath.close(), dataPath.close()])
  assert.equal(release.mock.callCount(), 1)

  const next = await start()
  assert.deepEqual([next.networks(), next.endpoints()], [[network], [local]])
  await next.remove()
  assert.deepEqual(programs.take(/netns del|delete table/).length, 2)
  assert.deepEqual([next.networks(), next.endpoints(), readdirSync(stateDir)], [[], [], []])
  assert.deepEqual([await next.reconcile(), programs.take()], [[], []])
})

test('an endpoint without an interface is refused, and a detached one loses its route', async (t) => {
  const { programs, dataPath } = await aHost(t)
  await dataPath.openNetwork(network)
  await dataPath.attach(local)
  await dataPath.detach('e1')
  assert.match(programs.take().join(), /route del 10.0.1.9/)
  await dataPath.attach(local)
  const deleteDevice = t.mock.fn(() => Promise.resolve())
  for (const id of ['e1', 'unknown']) await dataPath.detach(id, deleteDevice)
  assert.deepEqual([deleteDevice.mock.callCount(), dataPath.endpoints()], [1, []])

  programs.outputs['dev sko2'] = new ProgramError('ip', '', 1, 'Cannot find device')
  await assert.rejects(dataPath.attach({ ...local, device: 'sko2' }), /interface sko2 does not exist/)
  assert.deepEqual(dataPath.endpoints(), [])
  await dataPath.closeNetwork('web')
  assert.deepEqual(programs.take(/netns del/), ['ip netns del sk-web'])
  await dataPath.closeNetwork('web')
  assert.deepEqual(programs.take(), [])
})

test('a silent peer gets no new connections, and those that wait for it are deleted once', async (t) => {
  const { programs, dataPath } = await aHost(t)
  await dataPath.openNetwork(network)
  programs.take()
  await dataPath.setSilentPeers(new Set(['node-2']))
  assert.match(
    programs.take().join(),
    /dnat ip to 10.0.1.3\n.*sk-web conntrack .*SYN_SENT --reply-src 10.0.1.2/s,
  )
  await dataPath.setSilentPeers(new Set(['node-2']))
  assert.deepEqual(programs.take(), [])
})

test('a network that cannot be opened is closed again, and reported until it opens', async (t) => {
  const { programs, dataPath } = await aHost(t)
  await assert.rejects(
    dataPath.openNetwork({ ...network, encrypted: true }),
    /network web: .* need WireGuard/,
  )
  programs.outputs['link add vx0'] = new ProgramError('ip', '', 1, 'refused')
  await assert.rejects(dataPath.openNetwork(network), /network web: ip: refused/)
  const failures = [{ networkId: 'web', what: 'cannot set up network web: ip: refused' }]
  assert.deepEqual(
    [dataPath.networks(), dataPath.failures, await dataPath.diff('web')],
    [[], failures, failures],
  )
  assert.deepEqual(await dataPath.diff('other'), [])
  programs.outputs['link add vx0'] = ''
  await dataPath.openNetwork(network)
  assert.deepEqual(dataPath.failures, [])
})

test('without notifications, a sweep finds and repairs what the kernel has lost', async (t) => {
  const { env, programs, dataPath } = await aHost(t)
  await dataPath.openNetwork(network)
  assert.ok(
    (await dataPath.diff()).some(
      ({ networkId, what }) => networkId === 'web' && what.startsWith('missing link vx0'),
    ),
  )
  assert.equal(dataPath.repaired, 0)
  for (let sweep = 0; sweep < 2; sweep++) {
    programs.take()
    await env.advanceAsync(sweep === 0 ? 0 : 5000)
    assert.equal(programs.take(/^ip link add (vx0|skhost)/).length, 2)
  }
  assert.ok(dataPath.repaired > 0)
  await dataPath.close()
  await env.advanceAsync(600_000)
  assert.deepEqual(programs.take(), [])
})

test('a device is deleted also if its part is unknown, and a known part forgets its entries', async () => {
  const programs = new ScriptedPrograms({ '-d -batch': '[{"ifname":"sko1"}]' })
  let routes = [{ destination: '10.0.1.9/32', family: 4 as const, device: 'sko1' }]
  const observer = { observe: () => undefined, forget: () => undefined }
  const parts = new Parts(
    new SimulatedEnv(),
    programs,
    () => Promise.resolve({ ...emptyNamespace, routes }),
    observer,
  )
  let deletions = 0
  const deleteDevice = () => parts.deleteDevice('host', local, () => Promise.resolve(void deletions++))
  await deleteDevice()
  await parts.apply(['host'])
  await deleteDevice()
  routes = []
  await parts.apply(['host'])
  assert.deepEqual([deletions, programs.take(/route del/)], [2, []])
})
