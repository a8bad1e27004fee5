import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gatewayNetworkId, type LocalEndpoint } from '../../../../../src/worker/dataplane/local-endpoint.js'
import { emptyDnsConfig, planDns, type DnsInput } from '../../../../../src/worker/dataplane/dns/config.js'
import { upstreamsOf } from '../../../../../src/worker/dataplane/dns/monitor/upstreams.js'
import { endpoint, networkTable, networkTables } from '../../../../lib/network-tables.js'

const local = (sandbox: string, networkId: string, rest: Partial<LocalEndpoint> = {}): LocalEndpoint => ({
  id: `${sandbox}.${networkId}`,
  networkId,
  sandbox,
  device: 'vo1',
  mac: '02:42:0a:00:01:03',
  addresses: ['10.0.1.3'],
  ...rest,
})

const tables = networkTables([
  networkTable({ id: 'vault', internal: true }),
  networkTable({ id: 'web' }, [
    endpoint('new', ['10.0.1.3'], { serving: false, phase: 'starting' }),
    endpoint('draining', ['10.0.1.4'], { serving: false }),
  ]),
  networkTable({ id: 'api' }),
])
const networks = new Map([...tables.networks].map(([id, { network }]) => [id, network]))
const plan = (endpoints: readonly LocalEndpoint[], rest: Partial<DnsInput> = {}, previous = emptyDnsConfig) =>
  planDns({ tables, networks, endpoints, announced: new Set(), ...rest }, previous)

test('a container searches its networks by name, internal ones last', () => {
  const { sandboxes } = plan([
    ...['vault', 'web', 'api', gatewayNetworkId].map((id) => local('a', id)),
    local('b', 'web'),
  ])
  assert.deepEqual(
    sandboxes.map(({ networkIds }) => networkIds),
    [['api', 'web', 'vault'], ['web']],
  )
})

test('a zone outlives its table for as long as a container needs it', () => {
  const before = plan([local('a', 'web'), local('b', 'api')])
  assert.deepEqual(plan([local('a', 'web')], { tables: undefined }, before).zones, before.zones.slice(0, 1))
})

test('an announced task counts as started once it is attached, unless it is draining', () => {
  const phases = (attached: readonly string[], announced: readonly string[]) =>
    plan(
      attached.map((taskId) => local(taskId, 'web', { taskId })),
      { announced: new Set(announced) },
    ).zones[0]?.endpoints.map(({ phase }) => phase)
  assert.deepEqual(phases(['new', 'draining'], ['new', 'draining']), ['started', undefined])
  assert.deepEqual(phases(['draining'], ['new']), ['starting', undefined])
  assert.deepEqual(phases(['new'], []), ['starting', undefined])
})

test('external names go to the engine, the user’s servers or the host’s, but never leave internal networks', () => {
  const upstreams = (ids: readonly string[], rest: Partial<LocalEndpoint>, hasLocalNetwork = false) =>
    plan(ids.map((id) => local('a', id, rest)))
      .sandboxes.flatMap((sandbox) => upstreamsOf(sandbox, { hostServers: ['127.0.0.53'], hasLocalNetwork }))
      .map(({ address, from }) => `${address} from ${from}`)
  const [open, internal] = [
    ['vault', 'web', gatewayNetworkId],
    ['vault', gatewayNetworkId],
  ]
  const docker = { hasEngineResolver: true } as const
  const chosen = { dnsServers: ['10.0.1.9'] }
  assert.deepEqual(upstreams(open, { ...docker, ...chosen }), ['127.0.0.11 from sandbox'])
  assert.deepEqual(upstreams(open, chosen), ['10.0.1.9 from sandbox'])
  assert.deepEqual(upstreams(open, {}), ['127.0.0.53 from host'])
  assert.deepEqual(upstreams(internal, {}), [])
  assert.deepEqual(upstreams(internal, docker), [])
  assert.deepEqual(upstreams(internal, docker, true), ['127.0.0.11 from sandbox'])
  assert.deepEqual(upstreams(internal, { ...docker, ...chosen }), ['10.0.1.9 from sandbox'])
  assert.deepEqual(upstreams(['vault'], docker), [])
})
