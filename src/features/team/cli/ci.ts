import { accessSync, constants, existsSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { Command } from 'commander'
import { confirm } from '../../../cli/ask.js'
import { addProjectFlags, projectFlags } from '../../../cli/compose/flags.js'
import { fetchVariables } from '../../../cli/compose/stored-variables.js'
import { findRepository } from '../../../cli/deploy/check-sources.js'
import { findDefaultBranch } from '../../../cli/deploy/git-message.js'
import { fetchNodePlatform } from '../../../cli/deploy/node-platform.js'
import { hostOption, outcomeOption } from '../../../cli/flags.js'
import { setOutcome } from '../../../cli/outcome.js'
import { relabelSwarm } from '../../../cli/label/command.js'
import { getCurrentStack, listStackServices } from '../../../cli/names/index.js'
import { printUnwrapped } from '../../../cli/output.js'
import { connect } from '../../../cli/target.js'
import { timeText } from '../../../cli/times.js'
import { createUser, expiresOption } from '../../../cli/users/create.js'
import { packContext, writePrivate } from '../../../cli/users/credential.js'
import { commandIndent } from '../../../model/text/command-marks.js'
import { commandLine } from '../../../model/text/shell.js'
import type { Api } from '../../../routes/call.js'
import { formatWorkflow } from './workflow.js'

const listenLabel = 'skep.access.listen'

const setupCommand = addProjectFlags(new Command('setup'))
  .summary('Create users for CI, and print a workflow')
  .description(
    `Creates the user STACK-ci, who may deploy only this directory's stack and its copies, and offers the grants that it
needs. Pull requests get the user STACK-ci-preview, who has only previews. Prints a workflow for GitHub Actions, which
deploys each push and gives each pull request a preview.`,
  )
  .requiredOption(
    '-o, --output <FILE>',
    "A file outside the repository, for production's credential. FILE.preview gets that of the previews",
  )
  .option('--branch <NAME>', "The branch that production runs (default: the repository's default branch)")
  .option(
    '--with-data',
    "Give the previews production's data. Pull requests can then read its variables",
    false,
  )
  .addOption(expiresOption())
  .option('--replace', 'Renew the users, whose old credentials then end', false)
  .option('-y, --yes', 'Open the port for users, and grant what the stack needs, without asking', false)
  .addOption(hostOption())
  .addOption(outcomeOption('the users and the workflow'))
  .action(async ({ output, branch: chosenBranch, withData, expires, replace, yes }) => {
    const stack = getCurrentStack()
    const repository = findRepository(process.cwd())
    const previewOutput = `${output}.preview`
    for (const path of [output, previewOutput]) checkOutput(path, repository, replace)
    const branch = chosenBranch ?? (await findDefaultBranch(process.cwd())) ?? 'main'
    const api = connect()
    const services = await listStackServices(api, stack)
    if (services.length === 0)
      throw new Error(
        `stack ${stack} does not run: deploy it first, so that Skep knows the ports and domains it needs`,
      )
    if (withData && !services.some(({ spec }) => spec.Labels?.['skep.backup'] !== undefined))
      throw new Error(
        `stack ${stack} has no backups for its previews: add skep.backup, or leave out --with-data`,
      )
    await openUserPort(api, yes)

    const common = { role: 'deploy', lifetimeSeconds: expires, replace } as const
    const previews = { stackName: stack, withData }
    // This user comes first, because an older swarm refuses it. Production's credential then stays valid.
    const preview = await createUser(
      api,
      { ...common, name: `${stack}-ci-preview`, stacks: [], previews },
      yes,
      saveTo(previewOutput),
    )
    setOutcome({ users: [preview.user] })
    const {
      user,
      host,
      hosts = [host],
    } = await createUser(api, { ...common, name: `${stack}-ci`, stacks: [stack] }, yes, saveTo(output))
    const users = [user, preview.user]
    setOutcome({ users })
    const workflow = formatWorkflow({
      stack,
      branch,
      directory: relative(repository ?? '', '') || '.',
      flags: listProjectFlags(),
      envFile: getDefaultEnvFile(),
      platform: await fetchNodePlatform(api),
      withData,
    })
    setOutcome({ users, workflow })
    printUnwrapped(workflow)
    console.error(
      [
        `Both users may connect to ${hosts.join(', ')} until ${timeText(user.expiresAt)}. On GitHub, create the environment production, and allow only the branch ${branch} in it. Give GitHub the credentials, and then delete the files:`,
        `${commandIndent}gh secret set SKEP_CONTEXT --env production <${commandLine([output])}`,
        `${commandIndent}gh secret set SKEP_PREVIEW_CONTEXT <${commandLine([previewOutput])}`,
      ].join('\n'),
    )
    const names = (await fetchVariables(api, stack)).map(({ name }) => name)
    if (names.length > 0)
      console.error(
        `An empty preview gets none of production's values for ${names.join(', ')}. Put an env file with its own into the secret SKEP_PREVIEW_ENV.`,
      )
  })

export const ciCommand = new Command('ci')
  .summary('Let CI deploy a stack and its previews')
  .description('Sets up deployments from GitHub Actions. Other systems can run the same commands.')
  .helpCommand(false)
  .addCommand(setupCommand)

const saveTo = (path: string) => async (credential: Parameters<typeof packContext>[0]) =>
  writePrivate(path, `${(await packContext(credential)).toString('base64')}\n`)

/** Runs before the user is created, because a credential that cannot be written would be lost. */
function checkOutput(output: string, repository: string | undefined, replace: boolean): void {
  if (repository !== undefined && !relative(repository, output).startsWith('../'))
    throw new Error(
      `${output} is in the repository, where a commit could publish its key: choose another --output`,
    )
  if (!replace && existsSync(output))
    throw new Error(`${output} already exists: choose another --output, or add --replace to renew its user`)
  accessSync(dirname(output), constants.W_OK)
}

async function openUserPort(api: Api, yes: boolean): Promise<void> {
  if (Object.hasOwn(await relabelSwarm(api, [], []), listenLabel)) return
  if (!yes) await confirm('Let the managers accept users with a certificate on port 2376?')
  await relabelSwarm(api, [`${listenLabel}=:2376`], [])
  console.error('The managers now accept users on port 2376/tcp. Open it in their firewall.')
}

/** Leaves out `--env-file`, because CI has the stored variables instead. */
function listProjectFlags(): readonly string[] {
  const { file = [], profile = [], projectDirectory } = projectFlags
  return [
    ...(projectDirectory === undefined ? [] : ['--project-directory', relative('', projectDirectory) || '.']),
    ...file.flatMap((path) => ['-f', relative('', path)]),
    ...profile.flatMap((name) => ['--profile', name]),
  ]
}

/** Compose reads `.env` in the project's directory, which is by default that of its first file. */
function getDefaultEnvFile(): string {
  const { file: [first = '.'] = [], projectDirectory = dirname(first) } = projectFlags
  return relative('', join(projectDirectory, '.env'))
}
