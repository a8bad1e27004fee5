import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findProxyWarnings } from '../../../src/deploy/proxies.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { stackOfText } from './compose/stack-of.js'

const socket = 'volumes: ["/var/run/docker.sock:/var/run/docker.sock"]'
const labelled = 'image: a, networks: [web], labels: [a=b]'

/** Builds the services `STACK_s0`, `STACK_s1` and so on. Each has only the networks that its keys name. */
function stack(name: string, ...services: string[]): readonly ServiceSpec[] {
  const text = `services:\n${services.map((keys, at) => `  s${at}: { ${keys} }`).join('\n')}
networks: { web: { external: true }, default: { name: ${name} } }`
  return stackOfText(text).services.map((spec, at) => ({
    ...spec,
    Name: `${name}_s${at}`,
    Labels: { ...spec.Labels, [stackLabel]: name },
  }))
}

/** Returns the subjects of the warnings. The stack is deployed already, and the swarm has networks by ID. */
function warned(own: readonly ServiceSpec[], others: readonly ServiceSpec[]): readonly string[] {
  const deployed = JSON.parse(
    JSON.stringify([...own, ...others]).replaceAll('"web"', '"id"'),
  ) as ServiceSpec[]
  return findProxyWarnings(own, deployed, new Map([['id', 'web']])).map((text) =>
    text.replace(/, because.*/, ''),
  )
}

const proxy = stack('proxy', `image: traefik, networks: [web], ${socket}`, labelled)

test('one warning names the services that the proxy of another stack may not find, in the plans of both', () => {
  const apps = stack(
    'app',
    labelled,
    'image: a, networks: [web], environment: [VIRTUAL_HOST=a]',
    'image: a, labels: [a=b]',
    'image: a, networks: [web]',
    `${labelled}, deploy: { mode: global }`,
    `${labelled}, deploy: { placement: { constraints: [node.hostname==a] } }`,
  )
  assert.deepEqual(warned(apps, proxy), ['proxy_s0 may not find app_s0, app_s1'])
  assert.deepEqual(warned(proxy, apps), ['proxy_s0 may not find app_s0, app_s1'])
})

test('a socket proxy counts as the proxy of its stack, and a socket for discovery does not', () => {
  const apps = stack('app', labelled)
  const split = stack('proxy', 'image: traefik, networks: [web]', `image: filter, ${socket}`)
  assert.deepEqual(warned(apps, split), ['proxy_s1 may not find app_s0'])
  const safe = stack(
    'proxy',
    `image: traefik, networks: [web], ${socket}, deploy: { labels: [skep.api=discover] }`,
  )
  assert.deepEqual(warned(apps, safe), [])
})
