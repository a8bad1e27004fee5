// Takes a swarm to Skep for good.
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { arm, crash, installTraps, withOneSwarm } from './crashes.js'
import { MigrationLab, migrationNeeds } from '../../lib/labs/migration-lab.js'

const newAddress = '10.201.0.22'

suite('a swarm that stays with Skep', { skip: needs(...migrationNeeds) }, () => {
  let lab: MigrationLab
  let token = ''
  const containers = () => lab.onAll("docker ps --format '{{.ID}} {{.Names}}' | sort")

  before(async () => {
    lab = await MigrationLab.create({ docker: '28.5', managers: 3, workers: 1, losesPower: true })
    token = (await lab.run('docker swarm join-token -q worker')).trim()
    await installTraps(lab.worker)
    await lab.install()
  })
  after(() => lab?.stop())

  test('a host that comes two minutes late keeps its tasks', async () => {
    const late = lab.host(4)
    const tasks = () =>
      lab.run("docker service ps shop_db -f desired-state=running --format '{{.ID}} {{.Node}}'")
    const before = await tasks()
    await withOneSwarm(lab, 'Skep', async () => {
      await arm(late, [['stop-tasks', 0]])
      await crash(lab, late, '--yes')
      await setTimeout(130_000)
      assert.match(
        await lab.run('docker version; docker node ls'),
        /Skep[^]*host-3 +Ready[^]*host-4 +Unknown/,
      )
      assert.equal(await tasks(), before)
      await late.reboot()
      assert.match(await lab.migrate(''), /Skep runs the swarm/)
    })
    assert.equal(await tasks(), before)
    await lab.assertIntact('Skep')
  })

  test('a manager survives a new address, which rules out --undo', async () => {
    // The node keeps its tasks only if it returns before it counts as down, and a busy machine needs longer.
    await lab.run('docker swarm update --dispatcher-heartbeat 30s')
    // Each node learns the new period with its next heartbeat.
    await setTimeout(10_000)
    const running = await containers()
    await lab.host(2).run(`ip addr flush dev eth0; ip addr add ${newAddress}/24 dev eth0
ip route replace default via 10.201.0.254; systemctl restart skepd`)
    const format = '{{.Status.State}} {{.ManagerStatus.Reachability}} {{.ManagerStatus.Addr}}'
    await eventually(
      'the new address',
      async () =>
        (await lab.run(`docker node inspect -f '${format}' host-2`)) ===
        `ready reachable ${newAddress}:2377\n`,
    )
    await assert.rejects(lab.migrate('--undo --dry-run'), /Manager host-2 has a new address/)
    assert.deepEqual(await containers(), running)
  })

  test('--finish deletes the saved state', async () => {
    const running = await containers()
    assert.match(await lab.migrate('--finish --yes'), /The migration is finished/)
    for (const text of await lab.onAll('ls /var/lib/docker /var/lib/skep; docker ps -a'))
      assert.doesNotMatch(text, /before-skep|migration/)
    assert.deepEqual(await containers(), running)
    await assert.rejects(lab.migrate('--undo --yes'), /not part of a migration/)
  })

  test("Skep's swarm works with Docker's tokens and root key", async () => {
    const oldId = (await lab.worker.run("docker info -f '{{.Swarm.NodeID}}'")).trim()
    await lab.worker.run(`docker swarm leave; docker swarm join --token ${token} ${newAddress}`)
    // If the worker's session still led to the manager's old address, only the missed heartbeats show that it has left.
    await eventually('the old node to be down and removed', () => lab.run(`docker node rm ${oldId}`))
    await lab.run('docker swarm ca --rotate --quiet')
  })
})
