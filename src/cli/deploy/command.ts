import { Command, Option } from 'commander'
import type { DaemonClient } from '../../client/daemon-client.js'
import { toServiceName } from '../../compose/stack/adapt/swarm-names.js'
import type { StackCopyTerms } from '../../model/objects.js'
import { parseDurationMs } from '../../model/text/duration.js'
import { argv, quoteCommand } from '../../model/text/shell.js'
import { addProjectFlags, chooseProject, projectFlags } from '../compose/flags.js'
import { readProject, removesOrphans } from '../compose/project.js'
import {
  buildOnOption,
  changeFilesOption,
  changeVariableOption,
  hostOption,
  leaveDataOption,
  outcomeOption,
  collectRepeated,
  parseReplicaCounts,
} from '../flags.js'
import { findCurrentProject, listNamedServices, listStackServices } from '../names/index.js'
import { defaultTimeout } from './apply.js'
import { deploy } from './deploy.js'
import { awaitDaemon, RetryingClient } from './timeout.js'
import { getTarget } from '../target.js'
import { findLocalDeclaration } from '../names/declarations.js'

/** Creates a command with the flags that `skep deploy` and `skep up` share. */
export function buildDeployCommand(name: string) {
  return addProjectFlags(new Command(name))
    .option('--no-deps', 'Do not deploy the services that the named ones depend on')
    .option('--build', 'Build every image that has a build, even if it exists or a registry has it')
    .option('--no-build', 'Build nothing')
    .addOption(buildOnOption())
    .addOption(
      new Option(
        '--pull [always|missing|never]',
        'Give services with data the newest image too, or set pull_policy',
      )
        .choices(['always', 'missing', 'never'] as const)
        .preset('always' as const),
    )
    .option('--force-recreate', 'Replace the containers even if nothing has changed', false)
    .option(
      '--always-recreate-deps',
      'Replace the containers of the dependencies of the named services',
      false,
    )
    .option('--scale <SERVICE=N>', 'Set the number of replicas of a service', parseReplicaCounts)
    .option('-y, --yes', 'Do not ask before replicas share files, or a copy loses its data', false)
    .option('--remove-orphans', 'Remove services and networks that the file no longer has', false)
    .addOption(leaveDataOption())
    .addOption(changeFilesOption())
    .addOption(changeVariableOption())
    .option(
      '--with-registry-auth',
      'Send your registry logins to the nodes, so that they can pull the images',
      false,
    )
    .option('--dry-run', 'Only show what would change; exit with 10 if anything would', false)
    .addOption(hostOption())
    .addOption(outcomeOption('the deployment, or the plan of --dry-run'))
}

/** Creates `skep deploy` without its action, so that a feature can add flags. */
export function buildFullDeployCommand() {
  return buildDeployCommand('deploy')
    .description(
      `Deploys a Compose file, which is read as Docker Compose does. Builds its images, shows what changes, applies all of it
or nothing, and waits until every service runs as it should. With names of services, deploys only these and their
dependencies. Any other single name, and any name beside -c, is that of the stack. A second stack of a project needs -p.

Exits with 0 if every service works, with 1 if it has refused the stack and changed nothing, with 2 if a service
failed or was rolled back, with 3 if time ran out, and with 4 if the stack runs but needs attention.`,
    )
    .argument('[SERVICE|STACK...]')
    .option('-c, --compose-file <FILE>', "The same as --file, as in 'docker stack deploy'", collectRepeated)
    .option('--prune', 'The same as --remove-orphans', false)
    .option('-d, --detach', 'Do not wait for the services', false)
    .option('--timeout <DURATION>', 'How long to wait', defaultTimeout)
}

type DeployFlags = ReturnType<ReturnType<typeof buildFullDeployCommand>['opts']>

export const deployCommand = buildFullDeployCommand().action(async (names, values) => {
  const { api, project, options } = await readDeployment(names, values)
  process.exitCode = await deploy(api, project, options)
})

/**
 * Turns the command line of `skep deploy` into the arguments of `deploy`.
 * @param asCopy set if the project is about to become a copy of another stack.
 */
export async function readDeployment(names: readonly string[], values: DeployFlags, asCopy?: StackCopyTerms) {
  const file = names.find((name) => /\.ya?ml$/.test(name))
  if (file !== undefined) throw new Error(`${file} is no name for a stack: put -f before a file`)
  const api = new RetryingClient(getTarget().endpoint)
  let stack: string | undefined
  const [name] = names
  if (name !== undefined && names.length === 1 && projectFlags.projectName === undefined) {
    // With `-c`, the argument is always a stack, as in `docker stack deploy`.
    if (values.composeFile !== undefined || (await meansStack(api, name, values.timeout))) stack = name
  }
  chooseProject({ file: values.composeFile, projectName: stack })
  const services = stack === undefined ? names : []
  await awaitDaemon(api, parseDurationMs(values.timeout))
  const project = await readProject(api, services, asCopy)
  const prune = values.prune || values.removeOrphans || removesOrphans(project)
  return { api, project, options: { ...values, services, prune } }
}

/**
 * Decides whether the only argument of `skep deploy` is a stack or a service. The name of one of the project's services
 * means a stack only if the project has that name too, or is already deployed under it.
 * @throws {Error} if the name may be a mistyped service, which would deploy a second copy of the project.
 */
async function meansStack(api: DaemonClient, name: string, timeout: string): Promise<boolean> {
  const isService = findLocalDeclaration('services', name) !== undefined
  const here = findCurrentProject()?.stack
  if (name === here) return true

  await awaitDaemon(api, parseDurationMs(timeout))
  if (isService) {
    const deployed = await listNamedServices(api, [toServiceName(name, name)])
    return deployed.length > 0
  }
  const isDeployed = async (stack: string) => (await listStackServices(api, stack)).length > 0
  if (here !== undefined && (await isDeployed(here)) && !(await isDeployed(name)))
    throw new Error(
      `project ${here} has no service ${name}. To deploy it as a second stack, run ${quoteCommand(argv('skep deploy -p', name))}`,
    )
  return true
}
