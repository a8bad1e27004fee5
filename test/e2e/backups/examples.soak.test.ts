import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BackupLab } from '../../lib/labs/backup-lab.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { backupSession, operationsOf, play, terminal } from '../../lib/api/examples.js'

const skip = needs('cli', 'engine', 'nftables', 'conda')

test('the examples of backups work', { skip }, async (t) => {
  const lab = new BackupLab()
  t.after(() => lab.stop())
  await lab.boot([{ engine: 'docker' }])
  await lab.cluster.init()
  const { skepd } = lab.cluster.node(1)
  const labels =
    '-l skep.backup=@daily -l skep.backup.mode=live -l com.docker.stack.namespace=shop -l skep.drill.check=true'
  await lab.run(
    `docker service create -q --name db ${labels} --stop-signal KILL --mount src=db_data,dst=/d whoami`,
  )
  const operations = await operationsOf(skepd)
  const run = await terminal(t, operations)
  const isIdle = async (name: string) => (await lab.state(name)).activity === 'idle'
  const promisedTooMuch = await play(operations, backupSession, async (id) => {
    if (id === 'BackupList')
      await eventually('the backups', async () => (await isIdle('db.1')) && isIdle('(swarm)'))
    if (id === 'BackupRun') await eventually('the first backup', () => isIdle('(swarm)'))
    if (id === 'BackupRestoreSet')
      await eventually(
        'the restore',
        async () => (await lab.state('db.1')).lastRestore?.recovery?.step === 'ended',
      )
    if (id === 'BackupRestoreLostPlan') await lab.run('skep volume restore db_data')
    // The backup of the swarm must know the restored directory.
    if (id === 'BackupRestoreSwarm') await lab.run('skep backup now && docker swarm leave --force')
    if (id === 'BackupTakeOver')
      await eventually('the data', async () => (await lab.state('db.1')).lost.length === 0)
    return run(skepd, id, ['/mnt/backups', lab.bucket.directory])
  })
  assert.deepEqual(promisedTooMuch, {})
})
