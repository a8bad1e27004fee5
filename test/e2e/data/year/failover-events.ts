// The events of a service with `skep.failover`. It has that label only meanwhile, because other events must lose nothing.
import { acknowledgeFailovers } from '../../../lib/labs/backup-lab.js'
import type { Scene } from './events.js'

export const failoverEvents = {
  failover: (scene) =>
    withFailover(scene, async (kept) => {
      const { lab, service, dataNode, pick } = scene
      service.ledger.expectFailover(kept)
      dataNode.isUp = false
      const fault = pick(['power', 'in', 'out', 'SIGKILL', 'SIGSTOP'] as const)
      lab.note(`fault: ${fault}`)
      if (fault === 'power') await dataNode.cutPower()
      else dataNode.host.cut(fault === 'in' || fault === 'out' ? fault : 'both')
      if (fault === 'SIGKILL' || fault === 'SIGSTOP') dataNode.skepd.signal(fault)
      await lab.until(`${service.name} to fail over`, () => lab.findDataNode(service) !== dataNode)
      for (let entries = 0; entries < 3; entries++) await lab.untilWrites(service)
      await lab.ok(acknowledgeFailovers)
      if (fault === 'power') await dataNode.boot()
      else dataNode.host.heal()
      if (fault === 'SIGKILL') await dataNode.skepd.restart()
      if (fault === 'SIGSTOP') dataNode.skepd.signal('SIGCONT')
      dataNode.isUp = true
    }),

  /** The node stops its task, and is back before the failover. */
  'expired-lease': (scene) =>
    withFailover(scene, async () => {
      const { lab, service, dataNode, pick } = scene
      // Without the other two, the swarm has no quorum.
      const away = pick([[dataNode], lab.servers.filter((server) => server !== dataNode)])
      for (const { host } of away) host.cut('both')
      await lab.untilStopped(service)
      for (const { host } of away) host.heal()
      await lab.untilWrites(service)
    }),
} satisfies Record<string, (scene: Scene) => Promise<void>>

/** @param play gets the number of an entry that the last backup must have. */
async function withFailover({ lab, service }: Scene, play: (kept: number) => Promise<void>): Promise<void> {
  await lab.labelForBackups(service, 'pause')
  await lab.ok(`docker service update --detach --label-add skep.failover=1m ${service.name}`)
  const kept = service.ledger.last?.n ?? 0
  await lab.ok(`skep backup now ${service.name}`)
  await lab.until(
    'the lease',
    async () => !(await lab.run('skep status')).stdout.includes('could not fail over'),
  )
  await play(kept)
  for (const server of lab.servers) await lab.untilNodeIs('ready', server)
  await lab.ok(`docker service update --detach --label-rm skep.failover ${service.name}`)
}
