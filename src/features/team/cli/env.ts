import { Command } from 'commander'
import { ask } from '../../../cli/ask.js'
import { addProjectFlags } from '../../../cli/compose/flags.js'
import { fetchVariables } from '../../../cli/compose/stored-variables.js'
import { collectRepeated, formatOption, hostOption, outcomeOption, printAs } from '../../../cli/flags.js'
import { readOutcome } from '../../../cli/outcome.js'
import { findCurrentProject } from '../../../cli/names/here.js'
import { printUnwrapped } from '../../../cli/output.js'
import { formatTable } from '../../../cli/table.js'
import { connect } from '../../../cli/target.js'
import { formatRelativeTime } from '../../../cli/times.js'
import type { DaemonClient } from '../../../client/daemon-client.js'
import { readToEnd } from '../../../client/user-file.js'
import { distinctLength, type StoredVariable } from '../../../model/stacks/variables.js'
import { decodeText } from '../../../model/text/decode.js'
import { escapedLine } from '../../../model/text/printable.js'
import { splitPair } from '../../../model/text/key-value.js'
import { call } from '../../../routes/call.js'
import { checkKeepsProject, formatEnvFile, readEnvFile } from './env-files.js'

const newCommand = (name: string) => addProjectFlags(new Command(name)).addOption(hostOption())
const newChange = (name: string) =>
  newCommand(name).addOption(outcomeOption('the stored variables, without values'))

const setCommand = newChange('set')
  .summary('Store variables')
  .description(
    `Stores variables for the next deployment. For a name without a value, it asks, or reads standard input. That keeps
the value out of your shell's history.`,
  )
  .argument('<NAME[=VALUE]...>', '', collectRepeated)
  .action(async (words) => {
    const stack = chooseStack()
    // A second name is more likely the rest of a value with a space, or a value that lacks its `=`.
    if (words.length > 1 && words.some((word) => !word.includes('=')))
      throw new Error('write NAME=VALUE for each variable, and put a value with spaces in quotes')
    const [first = ''] = words
    const pairs = first.includes('=') ? words.map(splitPair) : [[first, await readValue(first)] as const]
    await store(
      stack,
      pairs.map(([name, value]) => ({ name, value })),
    )
  })

const importCommand = newChange('import')
  .summary('Store the variables of an env file')
  .description(
    "Reads a file as Compose reads .env, and stores its variables. References such as ${NAME} stay references. The stack's other variables stay. - is standard input.",
  )
  .argument('<FILE>')
  .action(async (file) => {
    const stack = chooseStack()
    const variables = readEnvFile(file, await fetchVariables(connect(), stack))
    checkKeepsProject(file, stack, variables)
    await store(stack, variables)
  })

const exportCommand = newCommand('export')
  .summary('Print the stored variables as an env file')
  .description("Prints the stored variables of a stack, with their values, for Compose or 'skep env import'.")
  .action(async () => {
    const variables = (await fetchVariables(connect(), chooseStack())).map(({ name, value, template }) => {
      if (value === undefined) throw new Error('a viewer gets no values: ask an administrator or a deployer')
      return { name, value, template }
    })
    printUnwrapped(formatEnvFile(variables))
  })

const listCommand = newCommand('ls')
  .summary('List the stored variables')
  .description('Lists the stored variables of a stack.')
  .option('--values', 'Also show the values. Viewers do not get them', false)
  .addOption(formatOption('A table, or the variables of /skep/v1/stacks/STACK/variables'))
  .action(async ({ values: showsValues, format }) => {
    const stored = await fetchVariables(connect(), chooseStack())
    const variables = stored.map(({ value, template, ...variable }) => ({
      ...variable,
      ...(showsValues && { value, template }),
    }))
    const rows = variables.map(({ name, stackName, updatedAt, template, value = '(hidden)' }) => [
      name,
      stackName,
      formatRelativeTime(updatedAt),
      escapedLine(template ?? value),
    ])
    printAs(format, variables, formatTable([['NAME', 'STACK', 'CHANGED', 'VALUE'], ...rows]).join('\n'))
  })

const removeCommand = newChange('rm')
  .summary('Remove stored variables')
  .description('Removes stored variables. Running services keep them until the next deployment.')
  .argument('<NAME...>', '', collectRepeated)
  .action(async (remove) => {
    const [api, id] = [connect(), chooseStack()]
    await call(api, 'POST /skep/v1/stacks/{id}/variables', { id, json: { remove } })
    for (const name of remove) console.log(name)
    await readVariableNames(api, id)
  })

export const envCommand = new Command('env')
  .summary("Store a stack's variables in the swarm")
  .description(
    `Manages the variables that the swarm stores for this directory's Compose project, or for the stack of -p. Each
deployment reads them instead of .env, so a fresh clone needs no such file.`,
  )
  .helpCommand(false)
  .addCommand(setCommand)
  .addCommand(importCommand)
  .addCommand(exportCommand)
  .addCommand(listCommand)
  .addCommand(removeCommand)

function chooseStack(): string {
  const stack = findCurrentProject()?.stack
  if (!stack) throw new Error('this directory has no readable Compose project: name the stack with -p')
  return stack
}

async function readValue(name: string): Promise<string> {
  const value = process.stdin.isTTY
    ? await ask(`Value of ${name}: `, `write ${name}=VALUE`, { isSecret: true })
    : withoutLineEnd(decodeText(readToEnd(0, 'standard input'), 'standard input'))
  // The command before the pipe has probably failed.
  if (value === '') throw new Error(`${name} got no value: to store an empty text, write ${name}=`)
  return value
}

/** `echo` ends a password with a line break. A text of several lines, such as a key, needs its last one. */
function withoutLineEnd(text: string): string {
  const line = text.replace(/[\r\n]+$/, '')
  return line.includes('\n') ? text : line
}

/** Gives a stack's variables as the outcome. Their values stay out, as in the text. */
function readVariableNames(api: DaemonClient, id: string): Promise<void> {
  return readOutcome(async () => {
    const stored = await fetchVariables(api, id)
    return { variables: stored.map(({ name, stackName, updatedAt }) => ({ name, stackName, updatedAt })) }
  })
}

async function store(id: string, variables: readonly StoredVariable[]): Promise<void> {
  const api = connect()
  const before = await fetchVariables(api, id)
  const set = Object.fromEntries(variables.map(({ name, value, template }) => [name, template ?? value]))
  const templates = variables.filter(({ template }) => template !== undefined).map(({ name }) => name)
  const json = { set, ...(templates.length > 0 && { templates }) }
  await call(api, 'POST /skep/v1/stacks/{id}/variables', { id, json })
  console.log(`Stored ${Object.keys(set).join(', ')} for the next deployment of ${id}.`)
  await readVariableNames(api, id)

  const others = before.filter(({ name }) => !Object.hasOwn(set, name))
  for (const { name, value = '' } of before) {
    if (!Object.hasOwn(set, name) || set[name] === value || value.length < distinctLength) continue
    const stale = others.filter((other) => (other.template ?? other.value)?.includes(value))
    for (const other of stale)
      console.error(
        `! ${other.name} contains the old value of ${name}. To let it follow, import it with \${${name}} in that place`,
      )
  }
}
