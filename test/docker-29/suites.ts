import { test } from 'node:test'
import { useDocker29 } from '../lib/current-docker.js'
import { needs } from '../lib/needs.js'

/** Defines the suites of networks and applications, with Docker 29 in place of the current Docker. */
export async function describeDocker29(backend: 'iptables' | 'nftables'): Promise<void> {
  const skip = needs('go')
  if (skip !== false) return test(`Docker 29 with ${backend}`, { skip })
  useDocker29(backend)
  await import('../e2e/network.test.js')
  const { describeApps } = await import('../apps/suite.js')
  describeApps(`applications on Docker 29 with ${backend}`, 'short', {
    orchestrator: 'skep',
    engines: ['docker-current', 'docker-current', 'docker-current'],
    managers: 1,
  })
  await import('../e2e/standalone.test.js')
}
