import { importAppImage } from '../test/lib/images/app-images.js'
import { BackupLab } from '../test/lib/labs/backup-lab.js'
import { eventually } from '../test/lib/eventually.js'
import { below, type Row } from './lib/table.js'

/** pgbench's scale for each size. The second goal is the default of `skep.backup.max-stop`. */
const sizes = [
  { name: '200 MB', scale: 13, goalMs: 3000 },
  { name: '2 GB', scale: 130, goalMs: 10_000 },
]
const rounds = 3

/** Measures how long `skep.backup.mode=pause` freezes PostgreSQL, at 50 transactions a second. */
export async function measurePauses(onRow: (row: Row) => void): Promise<void> {
  const lab = new BackupLab()
  try {
    await lab.boot([{ engine: 'docker' }])
    await importAppImage(lab.hosts.host(1).socketPath, 'postgres')
    await lab.cluster.init()
    await lab.follow('skep backup target')
    await lab.run(`docker service create -q --no-resolve-image --name db -e POSTGRES_PASSWORD=secret -e PGUSER=postgres \
      -l skep.backup=@yearly -l skep.backup.mode=pause -l skep.backup.max-stop=5m \
      --mount src=data,dst=/var/lib/postgresql/data postgres`)
    await eventually('PostgreSQL', () => lab.inTask('db', 'pg_isready -h 127.0.0.1'))
    for (const { name, scale, goalMs } of sizes) {
      await lab.inTask('db', `pgbench -iq -s ${scale}; psql -c checkpoint`)
      await lab.run('skep backup now db')
      // The checkpoints write to the tables' files during each backup, which is the worst case.
      const load = lab.inTask(
        'db',
        `rm -f /done; pgbench -n -c 4 -R 50 -T 3600 &
        until [ -e /done ]; do psql -qc checkpoint; sleep 1; done; kill $!; wait`,
      )
      for (let round = 1; round <= rounds; round++) {
        await lab.run('skep backup now db')
        const { stoppedMs = NaN } = await lab.state('db.1')
        onRow(below(goalMs, `pause of PostgreSQL with ${name}, round ${round}`, 'ms', stoppedMs))
      }
      await Promise.all([lab.inTask('db', 'touch /done'), load])
    }
  } finally {
    await lab.stop()
  }
}
