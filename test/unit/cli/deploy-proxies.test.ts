import assert from 'node:assert/strict'
import { test } from 'node:test'
import { besideProxies, readSurroundings } from '../../../src/cli/deploy/proxies.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { stackLabel } from '../../../src/model/stack.js'
import { stackOfText } from './compose/stack-of.js'

const socket = 'volumes: ["/var/run/docker.sock:/var/run/docker.sock"]'
const on = (constraint: string) => `deploy: { placement: { constraints: ['${constraint}'] } }`
const hostnames = new Map([
  ['m1', 'manager-1'],
  ['m2', 'manager-2'],
])

/** Builds the services `STACK_s0`, `STACK_s1` and so on. Each has only the networks that its keys name. */
function stack(name: string, ...services: string[]): readonly ServiceSpec[] {
  const text = `services:\n${services.map((keys, at) => `  s${at}: { ${keys} }`).join('\n')}
networks: { web: { external: true }, default: { name: ${name} } }
volumes: { data: }`
  return stackOfText(text).services.map((spec, at) => ({
    ...spec,
    Name: `${name}_s${at}`,
    Labels: { ...spec.Labels, [stackLabel]: name },
  }))
}

/** Deploys `own` through manager-1. @param ranOn the node of its current tasks, if it is deployed already. */
function deploy(own: readonly ServiceSpec[], others: readonly ServiceSpec[], ranOn?: string) {
  const deployed =
    ranOn === undefined ? [] : own.map((spec) => ({ spec, nodeId: ranOn, isRemoved: false, data: [] }))
  const { services, notes, warnings } = besideProxies(own, deployed, 'm1', { services: others, hostnames })
  return {
    nodes: services.map(({ TaskTemplate: task }) => task?.Placement?.Constraints?.join() ?? ''),
    notes: [...notes, ...warnings.map((text) => `! ${text}`)],
  }
}

const proxyWith = (keys: string) => stack('proxy', `image: traefik:3, networks: [web], ${socket}, ${keys}`)
const proxy = proxyWith(on('node.id==m2'))
const labelled = 'image: a, networks: [web], labels: [a=b]'
const there = 'node.id==m2'

test('services run beside the proxy of another stack that shares a network with them, or that they name', () => {
  const apps = stack(
    'app',
    labelled,
    'image: a, networks: [web], environment: [VIRTUAL_HOST=a]',
    'image: a, labels: [traefik.enable=true]',
    'image: a, labels: [a=b]',
    'image: a, networks: [web]',
    `${labelled}, deploy: { mode: global }`,
  )
  for (const pinned of [proxy, proxyWith(on('node.hostname == manager-2'))]) {
    const { nodes, notes } = deploy(apps, pinned)
    assert.deepEqual(nodes, [there, there, there, '', '', ''])
    assert.equal(notes.length, 3)
    assert.match(notes[0] ?? '', /^app_s0: stays on manager-2, because proxy_s0 finds it/)
  }
})

test('a socket proxy counts as the proxy of its stack, and a socket for discovery does not', () => {
  const apps = stack('app', labelled)
  const split = stack('proxy', 'image: traefik, networks: [web]', `image: filter, ${socket}, ${on(there)}`)
  assert.deepEqual(deploy(apps, split).nodes, [there])
  assert.deepEqual(deploy(apps, proxyWith('deploy: { labels: [skep.api=discover] }')), {
    nodes: [''],
    notes: [],
  })
})

test('a service is never taken from its data or its constraints, and the note names the way out', () => {
  const withVolume = stack('app', `${labelled}, volumes: ["data:/d"]`)
  const withFolder = stack('app', `${labelled}, volumes: ["/srv/d:/d"]`)
  assert.deepEqual(deploy(withVolume, proxy).nodes, [there])
  assert.deepEqual(deploy(withFolder, proxy, 'm2').nodes, [there])
  for (const { nodes, notes } of [deploy(withVolume, proxy, 'm1'), deploy(withFolder, proxy)]) {
    assert.deepEqual(nodes, [''])
    assert.match(notes.join(), /^! proxy_s0 may not find app_s0, .* first move it to manager-2/)
  }
  const { nodes, notes } = deploy(
    stack('app', `${labelled}, ${on('a==b')}`, `${labelled}, ${on(there)}`),
    proxy,
  )
  assert.deepEqual(nodes, ['a==b', there])
  assert.match(
    notes.join('\n'),
    /^! proxy_s0 may not find app_s0, .* the constraint node.hostname==manager-2$/,
  )
})

test('a proxy that may move gets a warning', () => {
  const { nodes, notes } = deploy(stack('app', labelled), proxyWith(on('node.role==manager')))
  assert.deepEqual(nodes, [''])
  assert.match(notes.join(), /Give both the same constraint/)
})

test('the plan of a proxy lists the services of other stacks that it may not find', () => {
  const { notes } = deploy(proxy, stack('app', labelled, `${labelled}, ${on(there)}`, 'image: a'))
  assert.deepEqual(notes, [
    '! proxy_s0 may not find app_s0, because its socket lists only one node. Deploy stack app again with skep deploy',
  ])
})

test('the surroundings leave out the stack itself, and name the networks', async () => {
  const own = stack('app', labelled)
  const responses: Readonly<Record<string, unknown>> = {
    '/services': [...own, { Name: 'other', TaskTemplate: { Networks: [{ Target: 'id' }] } }].map((Spec) => ({
      Spec,
    })),
    '/networks': [{ Id: 'id', Name: 'web' }],
    '/nodes': [{ ID: 'm1', Description: { Hostname: 'manager-1' } }],
  }
  assert.deepEqual(
    await readSurroundings({ json: (_, path) => Promise.resolve(responses[path]) }, 'app', own),
    {
      services: [{ Name: 'other', TaskTemplate: { Networks: [{ Target: 'web' }] } }],
      hostnames: new Map([['m1', 'manager-1']]),
    },
  )
})
