import { isOn } from '../compose/locate.js'
import { DaemonClient, hostFlag, hostHelp } from '../daemon-client.js'
import { parseCommand } from '../flags.js'
import { applyFlags, applyStack } from './apply.js'
import { withPreparedStack } from './prepare.js'
import { readProject } from './read-project.js'
import { withPosition } from './refusals.js'

const usage = `Usage: skep deploy [STACK] [OPTIONS]

Deploys a Compose file, which is read as Docker Compose does. Builds its images, shows what changes, applies all of it
or nothing, and waits until every service runs as it should. Without STACK, the stack gets the name of the Compose
project.

Exits with 0 if every service has converged, with 2 if one failed or was rolled back, and with 3 if time ran out.

Options:
  -c, --compose-file FILE  A Compose file, or - for standard input; several are merged (default compose.yaml)
      --env-file FILE      Variables for the Compose files (default .env)
      --project-directory DIR  Where relative paths start (default: the folder of the first file)
      --profile NAME       Also deploy the services of a profile
      --build              Build every image that has a build, even if a registry has it
      --with-registry-auth  Send your registry logins to the nodes, so that they can pull the images
      --plan               Only show what would change; exit with 10 if anything would
      --prune              Remove services and networks that the file no longer has
  -d, --detach             Do not wait for the services
      --timeout DURATION   How long to wait (default 10m)
${hostHelp}
      --format text|json   With --plan: text for people, or what /skep/v1/stacks/STACK/plan answers (default text)
  -h, --help               Print this help`

const flags = {
  ...hostFlag,
  ...applyFlags,
  'compose-file': { type: 'string', short: 'c', multiple: true },
  'env-file': { type: 'string', multiple: true },
  'project-directory': { type: 'string' },
  profile: { type: 'string', multiple: true },
  build: { type: 'boolean', default: false },
  prune: { type: 'boolean', default: false },
} as const

/** `skep deploy`: a Compose file becomes a stack of the swarm. */
export const deployCommand = {
  name: 'deploy',
  summary: 'Deploy a Compose file, and wait until it runs',
  usage,
  run: async (args: readonly string[]): Promise<number> => {
    const { values, positionals, format } = parseCommand(args, flags, { least: 0, most: 1 })
    const project = readProject(positionals[0], values)
    const prune = values.prune || isOn(project.environment['COMPOSE_REMOVE_ORPHANS'])
    const options = { ...values, prune, format }
    const api = new DaemonClient(values.host)
    try {
      return await withPreparedStack(api, project, options, (stack, notes) =>
        applyStack(api, project.model.name, stack, { ...options, notes }),
      )
    } catch (error) {
      throw withPosition(error, project)
    }
  },
}
