// The seed chooses the host that loses its power, and the steps. Ten consecutive seeds cover all choices.
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { firstSeed } from '../../sim/seeds.js'
import {
  arm,
  crash,
  installTraps,
  switchCrashes,
  undoCrashes,
  withOneSwarm,
  type Crashes,
} from './crashes.js'
import { MigrationLab, migrationNeeds, untilListening } from '../../lib/labs/migration-lab.js'

const isOdd = firstSeed % 2 === 1
/** Returns the steps at these distances from the one that the seed chooses, in their own order. */
const chosen = (crashes: Crashes, ...distances: readonly number[]) =>
  crashes.filter((_, at) => distances.some((distance) => (firstSeed + distance) % crashes.length === at))
const namesOf = (crashes: Crashes) => crashes.map(([step]) => step).join(' and ')

suite('a migration that is interrupted', { skip: needs(...migrationNeeds) }, () => {
  let lab: MigrationLab

  before(async () => {
    lab = await MigrationLab.create({ docker: '28.5', managers: 3, workers: 1, losesPower: true })
    await Promise.all(lab.hosts.map(installTraps))
    await lab.install()
  })
  after(() => lab?.stop())

  async function crashAtEachStep(number: number, flags: string, crashes: Crashes): Promise<void> {
    const victim = lab.host(number)
    const setOthers = (availability: string) =>
      lab.run(`docker node ls --format '{{.Hostname}}' | grep -vx host-${number} |
          xargs -n 1 docker node update --availability ${availability}`)
    const pauseOthers = async () => {
      const availabilities = await lab.run("docker node ls --format '{{.Availability}}'")
      assert.equal(availabilities, 'Active\n'.repeat(lab.hosts.length), 'the undo must resume all nodes')
      await setOthers('pause')
    }
    const product = flags.includes('--undo') ? 'Docker' : 'Skep'
    await arm(victim, crashes)
    await withOneSwarm(lab, product, async () => {
      for (const [step] of crashes) {
        // In `clean`, Docker schedules tasks again, and would move those of a host that boots slowly.
        const isScheduling = step === 'clean'
        await crash(lab, victim, flags, isScheduling ? pauseOthers : undefined)
        await victim.reboot()
        await untilListening(victim)
        if (!isScheduling) continue
        await lab.untilShardsRun()
        await eventually('the managers', () => setOthers('active'))
      }
      // After a crash in its last step, an undo may end before the command runs again.
      const outcome = await lab.migrate(flags).catch((error: Error) => error.message)
      assert.match(outcome, /runs the swarm|not part of a migration/)
    })
    await lab.assertIntact(product)
  }

  for (const [step, delayMs] of chosen(switchCrashes, 1)) {
    test(`--undo works after a power cut in the step ${step}`, async () => {
      const victim = lab.host(4)
      await withOneSwarm(lab, 'Docker', async () => {
        await arm(victim, [[step, delayMs]])
        await crash(lab, victim, '--yes', () => victim.run(`touch /root/traps/refuse-${step}`))
        await victim.reboot()
        await untilListening(victim)
        // Another manager takes over with every second seed.
        const coordinator = isOdd ? 2 : 1
        await eventually('all hosts to respond', () => lab.migrate('--undo --dry-run', coordinator))
        const undone = lab.migrate('--undo --yes', coordinator)
        await eventually('the recall', () =>
          victim.run(`grep -c '"goal": "undo"' /var/lib/skep/migration/journal.json`),
        )
        await victim.run(`rm /root/traps/refuse-${step}`)
        assert.match(await undone, /Docker runs the swarm/)
      })
      await lab.assertIntact('Docker')
    })
  }

  for (const [kind, flags, all, number] of [
    ['a second switch', '--yes', switchCrashes, isOdd ? 1 : 4],
    ['an undo', '--undo --yes', undoCrashes, isOdd ? 4 : 1],
  ] as const) {
    const crashes = chosen(all, 0, 2)
    const victim = number === 1 ? 'the coordinator' : "the database's host"
    test(`${kind} continues after power cuts of ${victim} in ${namesOf(crashes)}`, () =>
      crashAtEachStep(number, flags, crashes))
  }
})
