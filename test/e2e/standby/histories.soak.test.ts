// A random month of a database under writers. SKEP_TEST_EVENTS sets the number of events.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SwarmState } from '../../../src/routes/schema/types.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { eventually } from '../../lib/eventually.js'
import { Dice } from '../../lib/fakes/dice.js'
import { StandbyLab, type Roles } from '../../lib/labs/standby-lab.js'
import { cutPower, type Server } from '../../lib/labs/two-servers.js'
import { needs } from '../../lib/needs.js'
import { firstSeed } from '../../sim/seeds.js'
import { Load } from './load.js'

const skip = needs('cli', 'engine', 'nftables', 'conda', 'apt', 'go')
const eventCount = Number(process.env['SKEP_TEST_EVENTS'] ?? 10)
const image = firstSeed % 2 === 1 ? 'postgres:15' : 'postgres:18.6'
const backUp = 'skep.backup: "@yearly", skep.backup.mode: pause'

class History {
  readonly #dice = new Dice(firstSeed)
  readonly #lab: StandbyLab
  readonly #load: Load
  /** The rows that a restore has dropped, as it said it would. */
  readonly #undone = new Set<number>()
  /** The rows that were acknowledged before the last backup began. */
  #saved = new Set<number>()

  readonly events: Readonly<Record<string, (roles: Roles) => Promise<unknown>>> = {
    switch: () => this.#run('skep restart db'),
    crash: async ({ primary }) => {
      const [container] = await primary.host.containersOf('shop_db')
      await primary.host.docker.ok(
        `exec -i ${container} sh`,
        'kill -KILL $(head -1 "$PGDATA/postmaster.pid")',
      )
    },
    'full disk': async ({ primary, standby }) => {
      const [full, other] = this.#dice.chance(0.7) ? [primary, standby] : [standby, primary]
      const filler = `${full.host.dir}/filler`
      await full.host.exec('sh', '-c', `fallocate -l 16G ${filler}; cat /dev/zero >>${filler} || :`)
      await this.#untilUnprotected(other)
      await this.#load.untilCommit([other.host])
      await full.host.exec('rm', filler)
    },
    backup: () => this.backUp(),
    restore: async () => {
      await this.#run('skep volume restore db')
      const endMs = Date.now()
      const later = this.#load.commits.filter(({ id, startMs }) => !this.#saved.has(id) && startMs < endMs)
      for (const { id } of later) this.#undone.add(id)
    },
    'label off and on': async () => {
      await this.deploy(backUp)
      await this.assertRows()
      await this.deploy(`skep.standby: postgres, ${backUp}`)
    },
    'label off, and a rollback': async () => {
      await this.deploy(backUp)
      await this.assertRows()
      await this.#run('skep rollback')
    },
    'lost server': async ({ primary, standby }) => {
      const [lost, survivor] = this.#dice.chance(0.5) ? [primary, standby] : [standby, primary]
      const boot = cutPower(lost)
      await this.#load.untilCommit([survivor.host])
      await eventually('the loss in the status', async () => {
        const { problems } = await readStatus(survivor)
        return problems.some(({ remedies }) => remedies.some(({ command }) => command?.includes('forget')))
      })
      await this.followAdvice(survivor)
      await boot()
    },
  }

  constructor(lab: StandbyLab, load: Load) {
    this.#lab = lab
    this.#load = load
  }

  /** Each kind of event comes once, in a random order, before any comes again. */
  *draw(): Generator<string> {
    for (;;) {
      const names = Object.keys(this.events)
      while (names.length > 0) yield* names.splice(this.#dice.below(names.length), 1)
    }
  }

  #run(line: string): Promise<string> {
    return this.#lab.base.run(line)
  }

  deploy(labels: string): Promise<string> {
    return this.#run(`sed -i 's/labels: {.*/labels: { ${labels} } }/' compose.yaml && skep deploy --yes`)
  }

  async backUp(): Promise<void> {
    const saved = new Set(this.#load.commits.map(({ id }) => id))
    await this.#run('skep backup now db')
    this.#saved = saved
  }

  async #untilUnprotected(server: Server): Promise<void> {
    await eventually('an alert', async () => (await readStatus(server)).standbys?.[0]?.isProtected === false)
  }

  /** Runs each command that the status prints now. */
  async followAdvice(server: Server): Promise<void> {
    const { problems, warnings } = await readStatus(server)
    const commands = [
      ...problems.flatMap(({ remedies }) => remedies.map(({ command }) => command?.join(' '))),
      ...warnings.map(({ text }) => /'(skep exec .*)'/.exec(text)?.[1]),
    ]
    for (const command of new Set(commands.filter((line) => line !== undefined))) {
      const [program, ...args] = command.split(' ')
      const { code, stderr } = await (program === 'skep'
        ? skep(server.node, args)
        : server.node.docker.run(args))
      console.log(`  advice: ${command}: exit ${code} ${stderr.trim().slice(0, 200)}`)
      // These only read, and report the lost server with their exit code.
      if (!['logs', 'doctor'].includes(args[0] ?? '')) assert.equal(code, 0, `${command}: ${stderr}`)
    }
  }

  async assertRows(): Promise<void> {
    for (const { host } of this.#lab.servers) await this.#load.untilCommit([host])
    const ids = this.#load.commits.map(({ id }) => id).filter((id) => !this.#undone.has(id))
    const query = `select unnest('{${ids.join()}}'::bigint[]) except select id from writes`
    const { lost } = await eventually('the rows', async () => ({
      lost: await this.#lab.sql((await this.#lab.base.task('shop_db')).host, query),
    }))
    assert.equal(lost, '', 'acknowledged rows have vanished')
    console.log(`  ${ids.length} acknowledged rows, none lost`)
  }
}

async function readStatus({ node }: Server): Promise<SwarmState> {
  return (await node.skepd.request('GET', '/skep/v1/status')).json() as SwarmState
}

test(`${image} keeps its rows through ${eventCount} events, seed ${firstSeed}`, { skip }, async (t) => {
  const lab = new StandbyLab(image)
  t.after(() => lab.stop())
  await lab.start()
  const load = new Load(lab)
  const history = new History(lab, load)
  try {
    await history.deploy(`skep.standby: postgres, ${backUp}`)
    let roles = await lab.untilProtected()
    await history.backUp()
    const names = history.draw()
    for (let played = 1; played <= eventCount; played++) {
      const name: string = names.next().value
      console.log(`event ${played}: ${name} (primary: ${roles.primary.node.name})`)
      await history.events[name]?.(await lab.untilProtected())
      await history.assertRows()
      roles = await lab.untilProtected()
      await history.followAdvice(roles.leader)
      await history.assertRows()
    }
    const { leader } = await lab.untilProtected()
    await eventually(
      'no kept database',
      async () => !JSON.stringify(await readStatus(leader)).includes('/kept'),
    )
  } catch (error) {
    console.log(await lab.describe())
    throw error
  } finally {
    await load.stop()
  }
})
