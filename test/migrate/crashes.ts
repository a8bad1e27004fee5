import assert from 'node:assert/strict'
import { copyFileSync, existsSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import type { HostStep } from '../../src/migrate/protocol.js'
import type { Debian } from '../lib/debian.js'
import { eventually } from '../lib/eventually.js'
import type { MigrationLab } from './lab.js'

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
  copyFileSync('test/migrate/trap.cjs', host.path('root/trap.cjs'))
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
  const command = lab.run(`skep migrate ${flags} & echo $! >/run/command.pid; wait`).catch(() => '')
  await eventually('the trap', () => existsSync(victim.path('root/traps/sprung')))
  await victim.run('rm /root/traps/sprung')
  await beforeCut?.()
  await lab.run('kill -KILL $(cat /run/command.pid) || true')
  await victim.cutPower()
  await command
}

/** Runs `work`, and checks meanwhile that Docker's swarm and Skep's never both have a leader. */
export async function withOneSwarm(lab: MigrationLab, work: () => Promise<unknown>): Promise<void> {
  const isOver = new AbortController()
  const counts: number[] = []
  const watched = (async () => {
    for (; !isOver.signal.aborted; await setTimeout(1000)) counts.push((await leaders(lab)).size)
  })()
  await work().finally(() => isOver.abort())
  await watched
  // The hosts respond at different moments, so one sighting proves nothing.
  assert.doesNotMatch(counts.join(''), /22/, 'both swarms had a leader')
}

/** Returns the products that have a leader which can commit. */
async function leaders({ hosts, options }: MigrationLab): Promise<ReadonlySet<string>> {
  const ask = (socket: string) =>
    `$(timeout 1 docker -H unix://${socket} node inspect self --format '{{.ManagerStatus.Leader}}' 2>/dev/null)`
  const script = `echo Skep ${ask('/var/lib/skep/skepd.sock')}
if systemctl -q is-active docker && [ ! -e /run/skep-engine.sock ]; then echo Docker ${ask('/run/docker.sock')}; fi`
  // A host without power has no leader.
  const texts = await Promise.all(
    hosts.slice(0, options.managers).map((host) => host.run(script).catch(() => '')),
  )
  return new Set(texts.join('').match(/^\w+(?= true$)/gm))
}
