import { after, before } from 'node:test'
import { BackupLab } from '../../lib/labs/backup-lab.js'
import { eventually } from '../../lib/eventually.js'

/** Gives the current suite a manager, a worker with Docker, one with Podman, and the service `db` with `skep.failover`. */
export function useLeasedDatabase() {
  const lab = new BackupLab()

  /** The database's node and container, as they are now. */
  async function dataNode() {
    const { host, id } = await lab.task('db')
    const status = async () =>
      ((await host.request('GET', `/containers/${id}/json`)).json() as { State: { Status: string } }).State
        .Status
    const untilIs = (wanted: string) => eventually(wanted, async () => (await status()) === wanted)
    return { host, id, status, untilIs, skepd: lab.cluster.node(host.number).skepd }
  }

  const untilReady = () =>
    eventually('the lease', async () => !(await lab.run('skep status')).includes('fail over'))

  before(async () => {
    await lab.boot([{ engine: 'docker' }, { engine: 'docker' }, { engine: 'podman' }])
    await lab.cluster.init()
    for (const number of [2, 3]) await lab.cluster.join(number, 'worker')
    await lab.follow('skep backup target')
    await lab.run(`docker service create -q --no-resolve-image --name db --stop-signal KILL --constraint node.role==worker \
      -l skep.backup=@yearly -l skep.backup.mode=pause -l skep.failover=1m --mount src=data,dst=/data \
      --health-cmd 'test ! -e /sick' --health-interval 2s busybox sh -c 'while sleep 0.2; do date >>/data/log; done'`)
  })
  after(() => lab.stop())

  return { lab, dataNode, untilReady }
}
