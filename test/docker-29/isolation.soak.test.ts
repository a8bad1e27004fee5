import { test } from 'node:test'
import { describeIsolation } from '../isolation/suite.js'
import { needs } from '../lib/needs.js'

// Docker 29 has no isolation chain that Skep could jump to, so its own rules must keep tasks out of its bridges.
const skip = needs('go')
process.env['SKEP_TEST_DOCKER_29'] ??= 'iptables'
if (skip === false) describeIsolation('isolation on Docker 29', { engine: 'docker-current' })
else await test('isolation on Docker 29', { skip })
