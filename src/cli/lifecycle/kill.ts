import { Command } from 'commander'
import { tolerating } from '../../client/daemon-client.js'
import { containerName, hasProcess, listTasks } from '../../deploy/tasks.js'
import { mapLimit } from '../../env/map-limit.js'
import { call } from '../../routes/call.js'
import type { TaskResponse } from '../../routes/schema/types.js'
import { followReplicas } from '../deploy/apply.js'
import { readProgress } from '../deploy/outcome.js'
import { hostOption, outcomeOption, nonEmpty } from '../flags.js'
import { expandToServices } from '../names/index.js'
import { orphansOption, select } from './select.js'
import { connect } from '../target.js'

/** How many services get the signal at the same time, and how many containers of each. */
const atOnce = 8

export const killCommand = new Command('kill')
  .summary('Kill the containers of services, or send them a signal')
  .description(
    `Sends a signal to each container, on any node. After SIGKILL, the services stay stopped. If another signal ends a
container, its restart policy applies. Without a name, takes this directory's Compose project. Needs the role admin.`,
  )
  .argument('[SERVICE|STACK...]')
  .option('-s, --signal <SIGNAL>', 'The signal', nonEmpty, 'SIGKILL')
  .addOption(orphansOption())
  .addOption(hostOption())
  .addOption(outcomeOption('the state of the services'))
  .action(async (names, { signal, removeOrphans }) => {
    const api = connect()
    const subjects = await select(api, names, { removeOrphans })
    const services = (await expandToServices(api, subjects)).map(({ name }) => name)
    const stops = /^((SIG)?KILL|9)$/i.test(signal)
    const kill = async (id: string) => {
      const tasks = await listTasks(api, { service: [id] })
      // The stop comes first, or the swarm would replace the killed containers.
      if (stops) await call(api, 'POST /skep/v1/services/{id}/stop', { id })
      const signalTask = (task: TaskResponse) => {
        const path = `/containers/${containerName(id, task)}/kill?signal=${encodeURIComponent(signal)}`
        // The container may have ended meanwhile.
        return tolerating([409], api.send('POST', path))
      }
      await Promise.all(mapLimit(tasks.filter(hasProcess), atOnce, signalTask))
    }
    await Promise.all(mapLimit(services, atOnce, kill))
    if (!stops) return readProgress(api, services)
    const stack = subjects.length === 1 && subjects[0]?.kind === 'stack' ? subjects[0].name : undefined
    process.exitCode = await followReplicas(
      api,
      stack ? [{ name: stack, replicasOf: 'stack', services }] : services,
    )
  })
