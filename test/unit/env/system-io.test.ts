import assert from 'node:assert/strict'
import { test } from 'node:test'
import { engineInterface } from '../../../src/env/system-io.js'

test("a node's address may be on a bridge of the host, but not on one of an engine", () => {
  const names = ['eth0', 'br0', 'br-lan', 'br-ex', 'br-0123456789ab', 'docker0', 'podman1', 'skwg0']
  const usable = names.filter((name) => !engineInterface.test(name))
  assert.deepEqual(usable, ['eth0', 'br0', 'br-lan', 'br-ex'])
})
