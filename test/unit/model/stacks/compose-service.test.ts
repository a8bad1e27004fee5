import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keptHostname } from '../../../../src/model/stacks/compose-service.js'
import type { Mount } from '../../../../src/model/spec/index.js'

const data = { Type: 'volume', Source: 'data', Target: '/data' }
const task = (name: string, slot = 1, Mounts: readonly Mount[] = [data]) => ({
  slot,
  spec: { ContainerSpec: { Mounts } },
  serviceAnnotations: { name, labels: {} },
})
const nameOf = (...args: Parameters<typeof task>) =>
  keptHostname({ ...task(...args), origin: { fromCompose: true } })

test('the host name of a replica with data never changes, because programs find their files by it', () => {
  for (const nodeId of ['a', 'b'])
    assert.equal(
      keptHostname({ ...task('Shop_broker'), origin: { fromCompose: true }, nodeId }),
      'shop-broker-1-2e3efd81',
    )
})

test('each replica has a valid host name of its own', () => {
  const long = 'a'.repeat(63)
  const names = [nameOf('a_b-c'), nameOf('a-b_c'), nameOf(long, 1), nameOf(long, 2)]
  assert.equal(new Set(names).size, names.length)
  for (const name of names) assert.match(name ?? '', /^[a-z0-9-]{1,63}$/)
})

test("a task without data, with the engine's socket, or from Docker's CLI keeps the engine's host name", () => {
  const socket = { Type: 'bind', Source: '/var/run/docker.sock', Target: '/s' }
  assert.equal(nameOf('a', 1, [{ ...data, ReadOnly: true }]), undefined)
  assert.equal(nameOf('a', 1, [data, socket]), undefined)
  assert.equal(keptHostname(task('a')), undefined)
})
