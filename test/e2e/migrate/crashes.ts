import assert from 'node:assert/strict'
import { copyFileSync, existsSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import type { HostStep } from '../../../src/migrate/protocol.js'
import { systemSkepdSocket } from '../../../src/model/services/docker-socket.js'
import type { Debian } from '../../lib/hosts/debian.js'
import { eventually } from '../../lib/eventually.js'
import { request } from '../../lib/clients/http-client.js'
import type { MigrationLab, Product } from '../../lib/labs/migration-lab.js'

/** Steps, each with a time in ms after which it is usually half done. */
export type Crashes = readonly (readonly [HostStep, number])[]

export const switchCrashes: Crashes = [
  ['prepare', 20],
  ['stop-tasks', 50],
  ['stop-docker', 100],
  ['start-skep', 150],
  ['start-containers', 0],
]
export const undoCrashes: Crashes = [
  ['recall', 20],
  ['leave-skep', 500],
  ['start-docker', 500],
  ['start-containers', 0],
  ['clean', 0],
]

/** Loads `trap.cjs` into the host's migration service. Call it before the package is installed. */
export async function installTraps(host: Debian): Promise<void> {
  copyFileSync('test/e2e/migrate/trap.cjs', host.path('root/trap.cjs'))
  await host.run(`mkdir /root/traps /etc/systemd/system/skep-migrate.service.d
printf '[Service]\\nEnvironment=NODE_OPTIONS=--require=/root/trap.cjs\\n' >/etc/systemd/system/skep-migrate.service.d/trap.conf`)
}

export const arm = (host: Debian, crashes: Crashes): Promise<string> =>
  host.run(crashes.map(([step, delayMs]) => `echo ${delayMs} >/root/traps/crash-${step}`).join('\n'))

/**
 * Runs `skep migrate` on the first host until the victim reaches its next trap. Kills it, and cuts the victim's power.
 * @param beforeCut runs while the victim is in the trap.
 */
export async function crash(
  lab: MigrationLab,
  victim: Debian,
  flags: string,
  beforeCut?: () => Promise<unknown>,
): Promise<void> {
  // The power cut must not take the images, the packages and the traps.
  await victim.disk?.flush()
  const command = lab.run(`skep migrate ${flags} & echo $! >/run/command.pid; wait`).catch(() => '')
  await eventually('the trap', () => existsSync(victim.path('root/traps/sprung')))
  await victim.run('rm /root/traps/sprung')
  await beforeCut?.()
  await lab.run('kill -KILL $(cat /run/command.pid) || true')
  await victim.cutPower()
  await command
}

/** Runs `work`, which must end with `product` in charge. Checks meanwhile that the two swarms never both have a leader. */
export async function withOneSwarm(
  lab: MigrationLab,
  product: Product,
  work: () => Promise<unknown>,
): Promise<void> {
  const isOver = new AbortController()
  const counts: number[] = []
  const watched = (async () => {
    for (; !isOver.signal.aborted; await setTimeout(1000)) counts.push((await leaders(lab)).size)
  })()
  await work().finally(() => isOver.abort())
  await watched
  // The hosts respond at different moments, so one sighting proves nothing.
  assert.doesNotMatch(counts.join(''), /22/, 'both swarms had a leader')
  await eventually(`a leader of ${product}`, async () => (await leaders(lab)).has(product))
}

/** Returns the products that have a leader which can commit. */
async function leaders({ hosts, options }: MigrationLab): Promise<ReadonlySet<Product>> {
  const found = new Set<Product>()
  const ask = async (host: Debian, index: number, product: Product) => {
    // A request would start a stopped dockerd.
    if (product === 'Docker') await host.run('systemctl -q is-active docker; [ ! -e /run/skep-engine.sock ]')
    const socketPath = host.path(product === 'Docker' ? 'run/docker.sock' : systemSkepdSocket)
    const reply = await request({ socketPath }, 'GET', `/nodes/host-${index + 1}`, { timeoutMs: 1000 })
    if (reply.text.includes('"Leader":true')) found.add(product)
  }
  // A host without power has no leader, and neither has a stopped daemon.
  await Promise.allSettled(
    hosts
      .slice(0, options.managers)
      .flatMap((host, index) => [ask(host, index, 'Docker'), ask(host, index, 'Skep')]),
  )
  return found
}
