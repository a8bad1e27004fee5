import { Command } from 'commander'
import { tolerating } from '../../client/daemon-client.js'
import { containerName, hasProcess, listTasks } from '../../deploy/tasks.js'
import { call } from '../../routes/call.js'
import { followReplicas } from '../deploy/apply.js'
import { hostOption, nonEmpty } from '../flags.js'
import { expandToServices } from '../names/index.js'
import { orphansOption, select } from './select.js'
import { connect } from '../target.js'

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
  .action(async (names, { signal, removeOrphans }) => {
    const api = connect()
    const subjects = await select(api, names, { removeOrphans })
    const services = (await expandToServices(api, subjects)).map(({ name }) => name)
    const stops = /^((SIG)?KILL|9)$/i.test(signal)
    for (const id of services) {
      const tasks = await listTasks(api, { service: [id] })
      // The stop comes first, or the swarm would replace the killed containers.
      if (stops) await call(api, 'POST /skep/v1/services/{id}/stop', { id })
      for (const task of tasks.filter(hasProcess)) {
        const path = `/containers/${containerName(id, task)}/kill?signal=${encodeURIComponent(signal)}`
        // The container may have ended meanwhile.
        await tolerating([409], api.send('POST', path))
      }
    }
    if (stops) process.exitCode = await followReplicas(api, services)
  })
