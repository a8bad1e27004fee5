import { test } from 'node:test'
import { describeIsolation } from '../isolation/suite.js'
import { useDocker29 } from '../lib/current-docker.js'
import { needs } from '../lib/needs.js'

// Docker 29 has no isolation chain that Skep could jump to, so its own rules must keep tasks out of its bridges.
const skip = needs('go')
if (skip === false) {
  useDocker29(process.env['SKEP_TEST_DOCKER_29'] ?? 'iptables')
  describeIsolation('isolation on Docker 29', { engine: 'docker-current' })
} else await test('isolation on Docker 29', { skip })
