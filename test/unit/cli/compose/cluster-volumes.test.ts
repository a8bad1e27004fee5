import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stackOfText } from './stack-of.js'

test('a service mounts a cluster volume by its name, or any volume of a group', () => {
  const stack = stackOfText(`
services:
  db:
    image: postgres
    volumes:
      - { type: cluster, source: data, target: /data }
      - { type: cluster, source: 'group:logs', target: /logs }
volumes:
  data: { external: true }
`)
  assert.deepEqual(stack.services[0]?.TaskTemplate?.ContainerSpec?.Mounts, [
    { Type: 'cluster', Source: 'data', Target: '/data' },
    { Type: 'cluster', Source: 'group:logs', Target: '/logs' },
  ])
})

test('the subpath of a cluster volume reaches the swarm, which refuses it', () => {
  const stack = stackOfText(
    `services: { db: { image: a, volumes: [{ type: cluster, source: 'group:a', target: /a, volume: { subpath: b } }] } }`,
  )
  assert.deepEqual(stack.services[0]?.TaskTemplate?.ContainerSpec?.Mounts?.[0]?.VolumeOptions, {
    Subpath: 'b',
  })
})
