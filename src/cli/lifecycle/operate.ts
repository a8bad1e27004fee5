import { Command } from 'commander'
import { DaemonClient } from '../../client/daemon-client.js'
import { argv, inline } from '../../model/shell.js'
import { call } from '../../routes/call.js'
import { exitCodes, followReplicas } from '../deploy/apply.js'
import { hostOption } from '../flags.js'
import { findSubjects } from '../names/index.js'
import { warnOfEditedFiles } from './edited-files.js'
import { dependentsFirst } from './order.js'
import { withoutOrphans } from './orphans.js'

function newCommand(action: 'stop' | 'start' | 'restart', summary: string, description: string) {
  return new Command(action)
    .summary(summary)
    .description(
      `${description}
Without a name, takes this folder's Compose project. Waits for the services, and has the exit codes of 'skep deploy'.`,
    )
    .argument('[SERVICE|STACK...]')
    .option('-d, --detach', 'Do not wait for the services', false)
    .addOption(hostOption())
    .action(async (names, { detach, host }) => {
      const api = new DaemonClient(host)
      const subjects =
        action === 'stop' && names.length === 0
          ? await withoutOrphans(api, 'skep stop')
          : await findSubjects(api, names)
      const changed = []
      for (const { kind, name } of await dependentsFirst(api, subjects)) {
        const { services } = await call(api, `POST /skep/v1/${kind}s/{id}/${action}`, { id: name })
        const own = services.find(({ serviceName }) => serviceName === name)
        if (action !== 'stop' && kind === 'service' && own?.state === 'stopped')
          throw new Error(
            `${name} has no replicas to ${action}: run ${inline(argv('skep scale', `${name}=1`))}`,
          )
        const affected = services.map(({ serviceName }) => serviceName).sort()
        if (kind === 'stack') changed.push({ name, replicasOf: kind, services: affected })
        else
          for (const one of new Set([name, ...affected]))
            changed.push({ name: one, replicasOf: kind, services: [one] })
      }
      if (!detach) process.exitCode = await followReplicas(api, changed)
      const serviceNames = changed.flatMap(({ services }) => services)
      const hasEdits = action !== 'stop' && (await warnOfEditedFiles(api, serviceNames))
      // People restart in order to apply a file. A start has done its job either way.
      if (hasEdits && action === 'restart') process.exitCode ||= exitCodes.troubled
    })
}

export const stopCommand = newCommand(
  'stop',
  'Stop services, and keep their data',
  'Ends the tasks, until a start, a deployment or a scaling. Releases, volumes and logs stay.',
)

export const startCommand = newCommand(
  'start',
  'Start stopped services as they were',
  'Starts services, and those that they depend on, with the release and the replicas that they had.',
)

export const restartCommand = newCommand(
  'restart',
  'Replace the containers of services, in turn',
  "Gives each replica a new container of the same release. To apply a changed file, use 'skep deploy'.",
)
