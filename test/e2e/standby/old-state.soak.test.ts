// The swarm goes on from a state that no longer tells the truth about the pair.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { cutPower } from '../../lib/labs/two-servers.js'
import { needs } from '../../lib/needs.js'
import { Database, startSwarm, withStandby, type Replica } from './database.js'

const skip = needs('cli', 'engine', 'nftables', 'apt')

async function protect(t: TestContext, managers = 1) {
  const cluster = await startSwarm(managers)
  const db = new Database(cluster, t)
  t.after(() => cluster.stop())
  await db.deploy(withStandby)
  await db.insertRows(1)
  return { cluster, db, ...(await db.untilProtected()) }
}

/** Returns the function that takes the swarm back to this moment. */
async function saveSwarm(db: Database): Promise<() => Promise<void>> {
  const [file, key] = [join(db.manager.skepd.dir, 'swarm.backup'), join(db.manager.skepd.dir, 'swarm.key')]
  await db.run('backup', 'file', '--output', file, '--key-file', key)
  return async () => {
    await db.manager.docker.ok('swarm leave --force')
    await db.run('swarm', 'restore', file, '--key-file', key)
  }
}

/** Waits until the status offers to give the absent replica up, by which time any failover would have happened. */
async function findAdvice(db: Database, absent: Replica, generation: number): Promise<readonly string[]> {
  const command = await eventually('advice', async () => {
    const { pair, problems } = await db.readStatus()
    const commands = problems.flatMap(({ remedies }) =>
      remedies.flatMap(({ command }) => (command ? [command] : [])),
    )
    if (pair?.generation !== generation) return []
    return commands.find((words) => words.includes('forget') && words.includes(absent.node.name))
  })
  assert.equal((await db.readStatus()).pair?.generation, generation, 'nobody is promoted')
  return command
}

test('a restored swarm waits for the primary, whose standby has fallen behind', { skip }, async (t) => {
  const { db, primary, standby, generation } = await protect(t)
  const restore = await saveSwarm(db)
  standby.host.cut('both')
  await db.insertRows(100, primary)
  const boot = cutPower(primary)
  await restore()
  standby.host.heal()
  await findAdvice(db, primary, generation)

  await boot()
  await db.untilProtected()
  await db.assertWritable()
})

test('a restored swarm does not go back to a primary that was replaced', { skip }, async (t) => {
  const { db, primary, standby, generation } = await protect(t)
  const restore = await saveSwarm(db)
  const bootFormer = cutPower(primary)
  await db.untilFailover(generation)
  await db.assertWritable()
  await db.insertRows(100)
  const bootLatter = cutPower(standby)
  await restore()
  await bootFormer()
  await findAdvice(db, standby, generation)
  await assert.rejects(db.sql('table rows', primary))

  await bootLatter()
  assert.equal((await db.untilProtected()).primary.slot, standby.slot)
  await db.assertWritable()
})

test(
  'a forced new cluster promotes its standby only once a user gives the primary up',
  { skip },
  async (t) => {
    const { cluster, db, primary, standby, generation } = await protect(t, 3)
    standby.host.cut('both')
    await db.sql('create table later as select 1', primary)
    await Promise.all([cluster.hosts.host(1).losePower(), primary.host.losePower()])
    standby.host.heal()
    db.manager = standby.node
    await standby.node.docker.ok(
      `swarm init --force-new-cluster --advertise-addr ${standby.node.clusterAddr}`,
    )

    const [, ...forget] = await findAdvice(db, primary, generation)
    await db.run(...forget)
    await db.assertWritable()
  },
)
