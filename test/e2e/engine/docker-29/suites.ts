import { test } from 'node:test'
import { useDocker29 } from '../../../lib/engines/current-docker.js'
import { needs } from '../../../lib/needs.js'

/** Defines a suite with Docker 29 in place of the current Docker. */
export async function withDocker29(backend: 'iptables' | 'nftables', define: () => unknown): Promise<void> {
  const skip = needs('go')
  if (skip !== false) return test(`Docker 29 with ${backend}`, { skip })
  useDocker29(backend)
  await define()
}
