import assert from 'node:assert/strict'
import { test } from 'node:test'
import { needs } from '../lib/needs.js'
import { seededRandom } from '../lib/simulated-env.js'
import { firstSeed, isSoak } from '../sim/seeds.js'
import { events, type EventName, type Scene } from './events.js'
import { Lab, type Place } from './lab.js'
import { settle } from './settle.js'
import { images } from './stack.js'

const shortForm: readonly EventName[] = [
  'deploy',
  'drain-and-reboot',
  'partition',
  'remove-and-deploy',
  'move-volume',
  'docker-stop',
]

const isEventName = (name: string): name is EventName => name in events
const chosen = process.env['SKEP_YEAR_ONLY']?.split(',') ?? (isSoak ? Object.keys(events) : shortForm)
const deck = chosen.map((name) => (isEventName(name) ? name : assert.fail(`there is no event ${name}`)))
const eventCount = Number(process.env['SKEP_YEAR_EVENTS'] ?? (isSoak ? 100 : deck.length))
const seedCount = Number(process.env['SKEP_YEAR_SEEDS'] ?? (isSoak ? 3 : 1))
const skip = needs('cli', 'current-docker', 'nftables', 'apt', 'registry')

for (let seed = firstSeed; seed < firstSeed + seedCount; seed++) {
  test(`a year in the life, seed ${seed}`, { skip }, async (t) => {
    const lab = await Lab.create()
    t.after(() => lab.stop())
    const played: string[] = []
    try {
      await lab.install()
      await settle(lab, lab.stacks)
      await play(lab, seed, played)
    } catch (error) {
      console.log([`seed ${seed} failed after these events:`, ...played, await lab.describe()].join('\n'))
      throw error
    }

    await t.test('an init script outlasts the health check', () => deploySlowDatabase(lab))

    await t.test('the checker notices a database that starts without its data', async () => {
      const { db } = lab.stacks[1]
      const flags = [
        // Skep refuses backups of a service that does not follow its data.
        ...Object.keys(db.labels).map((key) => `--label-rm ${key}`),
        `--label-add skep.sticky=off --constraint-add node.hostname!=${lab.homeOf(db).name}`,
      ].join(' ')
      for (const server of lab.servers.filter((one) => one !== lab.homeOf(db)))
        await server.host.docker.run(['volume', 'rm', db.source])
      await lab.ok(`docker service update --detach ${flags} ${db.name}`)
      await assert.rejects(settle(lab, []), /wiki-db started on the wrong data/)
    })
  })
}

/** Draws events like cards, so that each happens once before any happens again. */
async function play(lab: Lab, seed: number, played: string[]): Promise<void> {
  const random = seededRandom(seed)
  const pick = <T>(choices: readonly T[]): T =>
    choices[Math.floor(random() * choices.length)] ?? assert.fail('nothing to pick')
  let cards: readonly EventName[] = []
  while (played.length < eventCount) {
    if (cards.length === 0) cards = deck
    const name = pick(cards)
    cards = cards.filter((card) => card !== name)
    const stack = pick(lab.stacks)
    const service = pick([stack.db, stack.app])
    const place = pick<Place>(['laptop', 'clone', pick(lab.servers)])
    const scene: Scene = { lab, stack, service, home: lab.homeOf(service), place, pick }
    const title = `${played.length + 1}. ${name} (${service.name} on ${scene.home.name})`
    played.push(title)
    lab.note(`=== ${title}`)
    const startMs = performance.now()
    await events[name](scene)
    const backups = played.length === eventCount ? lab.stacks : pick([[stack], [], []])
    const cures = await settle(lab, backups)
    const seconds = ((performance.now() - startMs) / 1000).toFixed(1)
    console.log([`seed ${seed}: ${title}: ${seconds} s`, ...cures].join('; '))
  }
}

async function deploySlowDatabase(lab: Lab): Promise<void> {
  const [initSeconds, retries] = isSoak ? [45, 25] : [4, 1]
  const { name, host } = lab.homeOf(lab.stacks[0].db)
  const output = await lab.ok(`
echo 'create table a (); select pg_sleep(${initSeconds}); create table b ();' >init.sql
skep deploy -c - slow <<EOF
services:
  db:
    image: ${images.postgres}
    environment: { POSTGRES_PASSWORD: secret }
    volumes: [./init.sql:/docker-entrypoint-initdb.d/init.sql:ro]
    healthcheck: { test: pg_isready -h 127.0.0.1, interval: 1s, retries: ${retries} }
    deploy:
      placement: { constraints: [node.hostname == ${name}] }
      update_config: { monitor: 100ms }
EOF`)
  assert.match(output, /slow_db\.1: the container is unhealthy, and keeps running/)
  const [first, ...successors] = (await host.docker.ok('ps -aq -f name=slow_db')).trim().split('\n')
  assert.deepEqual(successors, [])
  await host.docker.ok(`exec -i ${first} psql -U postgres -v ON_ERROR_STOP=1`, 'table a; table b')
}
