import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DaemonError } from '../../../src/client/daemon-client.js'
import { checkExternals } from '../../../src/deploy/externals.js'
import { findServicesWithData } from '../../../src/compose/files/found-data.js'
import { pinToOneHost, convertPinsToDataNodes } from '../../../src/deploy/one-host.js'
import type { ErrorDetails, SwarmError } from '../../../src/model/errors.js'
import { checkLabels } from '../../../src/model/labels/index.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { withPosition } from '../../../src/cli/deploy/refusals.js'
import { projectOfText, stackOfText } from './compose/stack-of.js'
import { replyTo } from '../../lib/api/replies.js'

const socket = 'volumes: ["/var/run/docker.sock:/var/run/docker.sock"]'
const specsOf = (...services: string[]) =>
  stackOfText(`services:\n${services.map((keys, at) => `  s${at}: { image: a, ${keys} }`).join('\n')}`)
    .services
const runningOn = (nodeId: string, specs: readonly ServiceSpec[]) =>
  specs.map((spec) => ({ spec, nodeId, isRemoved: false, data: [] }))
const nodesOf = (specs: readonly ServiceSpec[], deployed: readonly ServiceSpec[] = [], node = 'there') =>
  pinToOneHost(specs, runningOn(node, deployed), 'here').services.map(
    ({ TaskTemplate: task }) => task?.Placement?.Constraints?.join() ?? '',
  )
const here = 'node.id==here'

test('a service that reads the socket shares a node with the services that it discovers', () => {
  const others = ['labels: [traefik.enable=true]', 'environment: [VIRTUAL_HOST=a]', '']
  assert.deepEqual(nodesOf(specsOf(socket, ...others)), [here, here, here, ''])
  assert.deepEqual(nodesOf(specsOf(`${socket}, deploy: { mode: global }`, ...others)), ['', '', '', ''])
  const limited = `${socket}, deploy: { labels: [skep.api=discover] }`
  assert.deepEqual(nodesOf(specsOf(limited, ...others)), ['', '', '', ''])
})

test('the record of its data replaces the pin of a service, and the others follow that data', () => {
  const withData = socket.replace(']', ', "/srv/certs:/certs"]')
  const specs = specsOf(withData, 'labels: [a=b]')
  const pinned = pinToOneHost(specs, [], 'here').services
  const { services, dataNodes } = convertPinsToDataNodes(pinned, [])
  assert.deepEqual(
    services.map(({ TaskTemplate: task }) => task?.Placement?.Constraints),
    [[], [here]],
  )
  assert.deepEqual(
    dataNodes.map(({ target, nodeId }) => [target, nodeId]),
    [['/certs', 'here']],
  )
  assert.deepEqual(convertPinsToDataNodes(pinned, ['/srv/certs']).services, pinned)

  const nodes = [{ nodeId: 'restored', hostname: 'h' }]
  const data = [{ type: 'bind', source: '/srv/certs', target: '/certs', nodes, slots: [1] }]
  const deployed = runningOn('restored', services).map((one, at) => (at === 0 ? { ...one, data } : one))
  const [, follower] = pinToOneHost(specs, deployed, 'here').services
  assert.deepEqual(follower?.TaskTemplate?.Placement?.Constraints, ['node.id==restored'])
})

test('each pinned service records why', () => {
  const { services } = pinToOneHost(specsOf(socket, 'labels: [a=b]', 'network_mode: host', ''), [], 'here')
  assert.deepEqual(
    services.map(({ Labels }) => Labels?.['skep.pinned']),
    ['socket', 'proxy', 'host-network', undefined],
  )
})

test("services in the host's network share a node, unless the file places them", () => {
  const all = ['', '', 'scale: 2', 'deploy: { placement: { constraints: [a==b] } }']
  assert.deepEqual(nodesOf(specsOf(...all.map((keys) => `network_mode: host, ${keys}`))), [
    here,
    here,
    '',
    'a==b',
  ])
})

test('services that already run stay on their nodes', () => {
  const first = specsOf(socket)
  const next = specsOf(socket, 'labels: [a=b]')
  assert.deepEqual(nodesOf(next, pinToOneHost(first, [], 'there').services), [
    'node.id==there',
    'node.id==there',
  ])
  assert.deepEqual(nodesOf(next, first), ['', ''])
})

test('no service is constrained to the manager while another node has its data', () => {
  const db = 'labels: [a=b], volumes: ["/db:/db"]'
  const first = specsOf(db)
  const withProxy = specsOf(db, socket)
  assert.deepEqual(nodesOf(withProxy, first), ['', here])
  assert.deepEqual(nodesOf(withProxy, first, 'here'), [here, here])
  const { warnings } = pinToOneHost(withProxy, runningOn('there', first), 'here')
  assert.match(warnings.join(), /shop_s0: may need the manager, .* but runs on the node that has its data/)
  assert.deepEqual(nodesOf(specsOf(db, socket.replace(']', ', "/db:/db"]')), first), ['', ''])
})

test('services that share a tmpfs volume share a node', () => {
  const { services } = stackOfText(`services:
  db: { image: a, volumes: ["sock:/run"] }
  app: { image: a, volumes: ["sock:/run"], scale: 2 }
  other: { image: a, volumes: ["own:/run"] }
volumes: { sock: &memory { driver_opts: { type: tmpfs, device: tmpfs } }, own: *memory }`)
  assert.deepEqual(nodesOf(services), [here, here, ''])
})

test('an external object must exist in the swarm', async () => {
  const responses: Readonly<Record<string, unknown>> = {
    '/networks/there': { Scope: 'swarm' },
    '/networks/local': { Scope: 'local' },
    '/secrets/there': {},
    '/skep/v1/volumes?skipSizes=true&names=there': replyTo('GET /skep/v1/volumes', {
      volumes: [{ name: 'there' }],
    }),
    '/skep/v1/volumes?skipSizes=true&names=gone': replyTo('GET /skep/v1/volumes', {
      volumes: [],
      warnings: ['node-2 is down'],
    }),
  }
  const json = (_: string, path: string) =>
    path in responses ? Promise.resolve(responses[path]) : Promise.reject(new DaemonError(404, 'not found'))
  const check = (kind: string, name: string) =>
    checkExternals(
      { json },
      projectOfText(`services: { a: { image: a, ${kind}: ["xx${kind === 'volumes' ? ':/x' : ''}"] } }
${kind}: { xx: { external: true, name: ${name} } }`),
    )
  for (const kind of ['networks', 'volumes', 'secrets']) await check(kind, 'there')
  await check('networks', 'host')
  await assert.rejects(
    check('networks', 'gone'),
    /:2: networks.xx: .* 'docker network create --driver overlay/,
  )
  await assert.rejects(check('networks', 'local'), /:2: networks.xx: network local belongs to one host/)
  await assert.rejects(check('volumes', 'gone'), /:2: volumes.xx: no node has volume gone \(node-2 is down\)/)
  await assert.rejects(check('configs', 'gone'), /:2: configs.xx: .* 'docker config create gone FILE'/)
})

test('an external cluster volume must exist', async () => {
  const json = (_: string, path: string) =>
    path === '/volumes/there'
      ? Promise.resolve({ ClusterVolume: {} })
      : Promise.reject(new DaemonError(404, 'not found'))
  const check = (type: string, name: string) =>
    checkExternals(
      { json },
      projectOfText(`services: { a: { image: a, volumes: [{ type: ${type}, source: xx, target: /x }] } }
volumes: { xx: { external: true, name: ${name} } }`),
    )
  await check('cluster', 'there')
  await assert.rejects(check('cluster', 'gone'), /'docker volume create --driver PLUGIN --type mount gone'/)
})

/** Returns the error with which the daemon refuses a service of a stack. */
function refusalOf(name: string, text: string, details: ErrorDetails = {}): DaemonError {
  return new DaemonError(400, `service ${name}: ${text}`, { ...details, kind: 'service', name, text })
}

test('a refused label is reported with the line of its key', () => {
  const project = projectOfText('services:\n  a: { image: a }\n  b:\n    image: a\n    privileged: true')
  const refusal = refusalOf('shop_b', 'label skep.privileged=true is not allowed in this swarm', {
    field: 'Labels[skep.privileged]',
  })
  assert.match(
    String(withPosition(refusal, project)),
    /compose.yaml:5: services.b.privileged: label skep.privileged/,
  )
  const other = new DaemonError(500, 'service shop_a: label skep.privileged=true')
  assert.equal(withPosition(other, project), other)
})

test('a refused service is reported with its line', () => {
  const project = projectOfText('services:\n  a: { image: a }\n  b.c:\n    image: a\n    ports: ["80:80"]')
  const refusal = (...args: Parameters<typeof refusalOf>) => String(withPosition(refusalOf(...args), project))
  assert.match(
    refusal('shop_a', 'invalid memory value 1'),
    /compose.yaml:2: services.a: invalid memory value 1$/,
  )
  assert.match(
    refusal('shop_b-c', "port '80' is already in use by service 'x'", {
      reason: 'port-in-use',
      field: 'EndpointSpec.Ports',
    }),
    /compose.yaml:5: services.b.c.ports: port '80' .* publish another port$/,
  )
})

test('a misplaced label is reported with its line, and with the key that it belongs under', () => {
  const project = projectOfText('services:\n  a:\n    image: a\n    labels: [skep.cron=@daily]')
  assert.throws(
    () => checkLabels('container', { 'skep.cron': '@daily' }),
    ({ message, details }: SwarmError) =>
      /compose.yaml:4: services.a.labels: skep.cron is a label of services: move it to deploy.labels/.test(
        String(withPosition(refusalOf('shop_a', message, details), project)),
      ),
  )
})

test('a new service is not constrained to the manager if only another node has files at its path', async () => {
  const specs = specsOf('volumes: ["/var/run/docker.sock:/var/run/docker.sock", "/mnt/x:/d"]')
  const constraintsWith = async (...nodesWithData: readonly string[]) => {
    const findPaths = (paths: readonly string[]) =>
      Promise.resolve(
        ['here', 'there'].map((nodeId) => ({
          nodeId,
          hostname: nodeId,
          paths,
          withData: nodesWithData.includes(nodeId) ? paths : [],
        })),
      )
    const found = await findServicesWithData(specs, 'here', { deployed: [], findPaths })
    return pinToOneHost(specs, found, 'here').services[0]?.TaskTemplate?.Placement?.Constraints ?? []
  }
  assert.deepEqual(await constraintsWith('there'), [])
  assert.deepEqual(await constraintsWith(), [here])
  assert.deepEqual(await constraintsWith('here', 'there'), [here])
})
