import assert from 'node:assert/strict'
import { after, before, describe, test, type TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { needs } from '../../lib/needs.js'
import type { Skepd } from '../../lib/cluster/skepd.js'
import type { Probe } from './probe.js'
import { becomes } from './scene.js'
import { compose } from './scenes/compose.js'
import { discovery } from './scenes/discovery.js'
import { etcd } from './scenes/etcd.js'
import { haproxy } from './scenes/haproxy.js'
import { nginx } from './scenes/nginx.js'
import { postgres } from './scenes/postgres.js'
import { redis } from './scenes/redis.js'
import { resolvers } from './scenes/resolvers.js'
import { traefik } from './scenes/traefik.js'
import { AppSwarm, type AppSwarmOptions } from './swarm.js'

const usual = [resolvers, traefik, nginx, compose, postgres]
/** These find tasks through DNS, as `resolvers` does. */
const variants = [redis, etcd, haproxy]

const faults = {
  'a restart': (skepd) => skepd.restart('SIGTERM'),
  SIGKILL: (skepd) => skepd.restart('SIGKILL'),
  '8 s of SIGSTOP': async (skepd) => {
    skepd.signal('SIGSTOP')
    await sleep(8000)
    skepd.signal('SIGCONT')
  },
} satisfies Record<string, (skepd: Skepd) => Promise<void>>

/**
 * Runs all scenes side by side in one swarm. Each fault hits all daemons at once. With several managers, faults also hit
 * single daemons.
 * @param form `long`: adds the `variants` and SIGKILL, and the scenes' `changes` follow.
 */
export function describeApps(title: string, form: 'short' | 'long', options: AppSwarmOptions): void {
  const ofSkep = options.orchestrator === 'skep' ? [discovery] : []
  const scenes = form === 'long' ? [...usual, ...variants, ...ofSkep] : usual
  const skip =
    needs('cli', 'engine', 'nftables', 'apt', 'conda', 'dnsmasq', 'musl', 'go') ||
    (options.engines.includes('podman') && needs('podman'))

  describe(title, { skip }, () => {
    let swarm: AppSwarm

    before(async () => {
      swarm = await AppSwarm.create(options)
      for (const image of new Set(scenes.flatMap(({ images }) => images))) {
        // Traefik is larger than all other images together, and only one scene runs it on a worker.
        const count = image === 'traefik' && !scenes.includes(discovery) ? options.managers : undefined
        await swarm.importImage(image, count)
      }
      for (const { name } of scenes) await swarm.deploy(name)
    })
    after(() => swarm.stop())

    function testScenes(part: 'steps' | 'changes'): void {
      for (const scene of scenes) {
        for (const [claim, step] of Object.entries(scene[part] ?? {}))
          test(`${scene.name}: ${claim}`, () => step(swarm))
      }
    }

    testScenes('steps')

    describe('no request, DNS lookup or task is lost', () => {
      const probes: Probe[] = []

      before(async () => {
        for (const scene of scenes) probes.push(...(await scene.probes(swarm)))
      })
      after(() => Promise.all(probes.map((probe) => probe.stop())))

      test('without a fault', (t) => assertNoLoss(t, swarm, probes))

      if (options.orchestrator === 'docker') return
      function testFault(name: keyof typeof faults, numbers: readonly number[]): void {
        test(`with ${name} of skepd on host ${numbers.join(', ')}`, async (t) => {
          await Promise.all(swarm.daemons.filter((_, index) => numbers.includes(index + 1)).map(faults[name]))
          await assertNoLoss(t, swarm, probes)
        })
      }

      const all = options.engines.map((_, index) => index + 1)
      testFault('a restart', all)
      testFault('8 s of SIGSTOP', all)
      if (form === 'long') testFault('SIGKILL', all)
      if (options.managers === 1) return
      // The leader is unknown, so each manager gets its turn.
      for (const number of all) testFault('SIGKILL', [number])
      testFault('a restart', [1])
      testFault('8 s of SIGSTOP', [2])
    })

    if (form === 'long') testScenes('changes')
  })
}

async function assertNoLoss(t: TestContext, swarm: AppSwarm, probes: readonly Probe[]): Promise<void> {
  const { manager, hosts } = swarm
  await becomes(() => manager.ok('node ls --format {{.Status}}'), 'Ready\n'.repeat(hosts.all.length))
  const reports = await Promise.all(probes.map((probe) => probe.report()))
  t.diagnostic(`${reports.reduce((sum, { attempts }) => sum + attempts, 0)} attempts`)
  const services = (await manager.ok('service ls -q')).trim().replaceAll('\n', ' ')
  const format = '{{.Name}}:{{.Node}}:{{.Error}}'
  const ended = await manager.ok(
    `service ps --no-trunc --filter desired-state=shutdown --format ${format} ${services}`,
  )
  for (const [service] of ended.matchAll(/^[^.\n]+/gm)) {
    const { stdout, stderr } = await manager.run(['service', 'logs', '--tail', '20', service])
    t.diagnostic(stdout + stderr)
  }
  assert.equal(ended, '')
  assert.deepEqual(
    reports.flatMap(({ losses }) => losses),
    [],
  )
}
