import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { CommandUnknownOpts } from 'commander'
import { fullName } from '../../../src/cli/help.js'
import { loadProgram } from '../../../src/cli/program.js'
import { insertTargetFlags } from '../../../src/model/problems/aimed-commands.js'
import { commandsIn } from '../../lib/clients/page-commands.js'
import { features } from '../../lib/features.js'
import { sshCommands } from '../../e2e/docs/ssh-commands.js'

/** These act on the machine that runs them, and have no `--host`. */
const localCommands = ['completion', 'config', 'migrate', 'sim', 'socket', 'version', 'witness'].map(
  (name) => `skep ${name}`,
)

const leavesOf = (command: CommandUnknownOpts): readonly string[] =>
  command.commands.length === 0 ? [fullName(command)] : command.commands.flatMap(leavesOf)

test("the tutorial's test runs each command over SSH", async () => {
  const page = 'docs/tutorial.md'
  const lines = [
    ...commandsIn(page, readFileSync(page, 'utf8')).map(({ text }) => text),
    ...sshCommands.map(([line]) => line),
    // That test opens it in a browser.
    'skep ui',
  ]
  const isMissing = (name: string) => !lines.some((line) => `${line} `.includes(`${name} `))
  assert.deepEqual(
    leavesOf(await loadProgram(features))
      .filter(isMissing)
      .sort(),
    localCommands,
  )
})

test("a remedy leads each of these commands to the reader's swarm", async () => {
  const flags = { docker: [], skep: ['--context', 'staging'] }
  const names = (await loadProgram(features)).commands.map(fullName)
  const unaimed = names.filter((name) => insertTargetFlags(`run '${name}'`, flags) === `run '${name}'`)
  // The command that adds a user is for an administrator, who has another context.
  assert.deepEqual(unaimed.toSorted(), [...localCommands, 'skep user'].toSorted())
})
