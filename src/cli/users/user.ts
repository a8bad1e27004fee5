import { Command, Option } from 'commander'
import { groupBy } from '../../env/group-by.js'
import { userRoles } from '../../model/access/access.js'
import { findSimilarNames } from '../../model/text/nearest.js'
import { argv, commandLine } from '../../model/text/shell.js'
import type { Handover, UserResponse } from '../../routes/schema/access.js'
import { call } from '../../routes/call.js'
import { formatOption, hostOption, printAs, collectRepeated } from '../flags.js'
import { setOutcome } from '../outcome.js'
import { listServices } from '../names/index.js'
import { didYouMean, listNamedObjects } from '../names/resolve.js'
import { printUnwrapped } from '../output.js'
import { formatTable } from '../table.js'
import { formatRelativeTime, timeText } from '../times.js'
import { checkOutput, isContextFile, writeCredential } from './credential.js'
import { createUser, expiresOption, offerAllGrants, type UserRequest } from './create.js'
import { grantCommand } from './grant.js'
import { connect } from '../target.js'
import { commandIndent } from '../../model/text/command-marks.js'

const addCommand = new Command('add')
  .summary('Create a user, with a credential file or a link')
  .description(
    `Creates a user, and writes its credential. The private key is made on this machine, and the swarm never sees it.
With --link, it prints a link instead, with which a viewer or deployer creates a passkey for the dashboard.

The role view reads state and logs. deploy (experimental) also changes its stacks, and runs commands in them.
admin may do everything. If a deployer's stack already runs, the command offers the grants that its services need.`,
  )
  .argument('<NAME>')
  .addOption(
    new Option('--role <view|deploy|admin>', 'What the user may do').choices(userRoles).makeOptionMandatory(),
  )
  .option(
    '--stack <STACK>',
    'A stack of the user (may be repeated; a viewer without one sees all)',
    collectRepeated,
    [],
  )
  .addOption(expiresOption())
  .option(
    '-o, --output <FILE>',
    "A file NAME.dockercontext for 'docker context import', or a directory for ca.pem, cert.pem and key.pem",
  )
  .addOption(
    new Option('--link', "Print a link to the dashboard of 'skep ui on', which works once").conflicts(
      'output',
    ),
  )
  .option('--replace', 'Replace the user with this name, whose old credential then ends', false)
  .option('-y, --yes', 'Grant what the running stacks need, without asking', false)
  .addOption(hostOption())
  .addOption(formatOption('What to print'))
  .action(async (name, { role, stack: stacks, expires, output, link, replace, yes, format }, command) => {
    const request = { name, role, stacks, lifetimeSeconds: expires, replace }
    if (link) return inviteUser(request, yes, format)
    if (output === undefined)
      return command.error('error: add --output FILE for a credential, or --link for the dashboard')
    checkOutput(output, replace)
    const added = await createUser(connect(), request, yes, async (credential) => {
      await writeCredential(output, credential)
      for (const line of inheritanceLines(credential)) console.error(line)
    })
    const usage = isContextFile(output)
      ? commandLine(argv('docker context import prod', output))
      : commandLine([
          'export',
          `DOCKER_HOST=${added.host}`,
          'DOCKER_TLS_VERIFY=1',
          `DOCKER_CERT_PATH=${output}`,
        ])
    const { user, host, existing, needs } = added
    setOutcome({ ...user, host, existing, needs }, { isOneLine: true })
    console.log(
      `User ${name} may connect to ${added.host} until ${timeText(added.user.expiresAt)}. Keep ${output} secret. To use it, run:\n${commandIndent}${usage}`,
    )
  })

async function inviteUser(json: UserRequest, yes: boolean, format: string): Promise<void> {
  const client = connect()
  const used = listNamedObjects(await listServices(client)).flatMap(({ stack }) => stack ?? [])
  const invited = await call(client, 'POST /skep/v1/invitations', { json })
  const { user, link, linkExpiresAt, existing } = invited
  for (const line of inheritanceLines(invited)) console.error(line)
  for (const stack of user.stacks.filter((stack) => !used.includes(stack)))
    console.error(
      `! Stack ${stack} has no service yet. ${didYouMean(findSimilarNames(stack, used)) ?? ''}`.trim(),
    )
  // The link cannot be shown again, so print it before the questions about grants.
  const outcome = { ...user, link, linkExpiresAt, existing }
  setOutcome(outcome, { isOneLine: true })
  if (format !== 'json') {
    console.log(`Send this link only to ${user.name}. It works once, until ${timeText(linkExpiresAt)}:`)
    printUnwrapped(`${commandIndent}${link}\n`)
    const rights = `${user.role === 'view' ? 'read' : 'change'} ${user.stacks.join(', ') || 'all stacks'}`
    console.log(
      `It creates a passkey, with which ${user.name} may ${rights} until ${timeText(user.expiresAt)}.`,
    )
  }
  const needs = await offerAllGrants(client, invited, yes)
  setOutcome({ ...outcome, needs }, { isOneLine: true })
}

const listCommand = new Command('ls')
  .summary('List users')
  .description('Lists the users of the swarm.')
  .addOption(hostOption())
  .addOption(formatOption('A table, or the users of /skep/v1/users'))
  .action(async ({ format }) => {
    const { users } = await call(connect(), 'GET /skep/v1/users')
    const rows = users.map(({ name, role, stacks, previews, expiresAt = '', credential = 'certificate' }) => [
      name,
      role,
      previews ? `(previews of ${previews.stackName})` : stacks.join(', ') || '(all)',
      `${formatRelativeTime(expiresAt)}${Date.parse(expiresAt) <= new Date().getTime() ? ' (expired)' : ''}`,
      credential === 'link' ? 'no passkey yet' : credential,
    ])
    const text = formatTable([['NAME', 'ROLE', 'STACKS', 'EXPIRES', 'CREDENTIAL'], ...rows]).join('\n')
    printAs(format, users, text)
  })

const removeCommand = new Command('rm')
  .summary('Remove a user')
  .description(
    'Removes a user. Its credential and sessions end at once, and its open streams within two seconds.',
  )
  .argument('<USER>')
  .addOption(hostOption())
  .addOption(formatOption('What to print'))
  .action(async (name) => {
    await call(connect(), 'DELETE /skep/v1/users/{id}', { id: name })
    setOutcome({ name }, { isOneLine: true })
    console.log(name)
  })

export const userCommand = new Command('user')
  .summary('Add, list and remove users, and grant them more')
  .description(
    `Manages the users of the API and the dashboard. For the API, first open their port with
'skep label skep.access.listen=:2376'. For the dashboard, run 'skep ui on'.`,
  )
  .addCommand(addCommand)
  .addCommand(listCommand)
  .addCommand(removeCommand)
  .addCommand(grantCommand)

/**
 * Warns if objects with the name of one of the user's stacks already exist, because the new user gets access to them.
 */
function inheritanceLines({
  user,
  existing,
  warnings,
}: Handover & { readonly user: UserResponse }): readonly string[] {
  return [
    ...Array.from(groupBy(existing, ({ stackName }) => stackName)).flatMap(([stack, contents]) => [
      `! The stack name ${stack} is not new. If the following is not meant for ${user.name}, run 'skep user rm ${user.name}', and choose another stack name.`,
      ...contents.map(({ kind, names }) => `  ${kind}: ${names.join(', ')}`),
    ]),
    ...warnings.map((warning) => `! Skep cannot list the volumes of every node: ${warning}`),
  ]
}
