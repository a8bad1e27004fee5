import { DaemonClient, hostFlag, hostHelp } from '../daemon-client.js'
import { applyFlags, applyStack } from '../deploy/apply.js'
import { parseCommand, wholeNumber } from '../flags.js'
import { findStackHistory, stackAt, stackHistoryText } from './stack.js'
import { historyText, type History } from '../change-text.js'

const usage = `Usage: skep history SERVICE|STACK [OPTIONS]

Lists the specs that a service had, or the deployments of a stack, the newest first: when, why or by whom, and what
was changed. The values of environment variables are not shown.

With --rollback, goes back to one of them. A service gets the rollback settings of that spec, and 'docker service ps
SERVICE' shows how far that is. A stack gets all its services, networks, configs and secrets back at once, as with
'skep deploy --prune': the plan is shown, and the exit codes are the same.

Options:
      --rollback N         Go back to revision or deployment N instead of listing them
      --plan               For a stack: only show what would change; exit with 10 if anything would
      --with-registry-auth  For a stack: send your registry logins to the nodes, so that they can pull the images
  -d, --detach             For a stack: do not wait for the services
      --timeout DURATION   For a stack: how long to wait (default 10m)
${hostHelp}
      --format text|json   Text for people, or what /skep/v1/services/ID/history or /skep/v1/stacks/ID/history answers (default text)
  -h, --help               Print this help`

/** `skep history`: what a service or a stack was, and the way back. */
export const historyCommand = {
  name: 'history',
  summary: 'List the specs of a service or the deployments of a stack, or go back to one',
  usage,
  run: async (args: readonly string[]): Promise<number> => {
    const flags = { ...hostFlag, ...applyFlags, rollback: { type: 'string' } } as const
    const { values, positionals, format } = parseCommand(args, flags, { least: 1, most: 1 })
    const [name = ''] = positionals
    const number = values.rollback === undefined ? undefined : wholeNumber('rollback', values.rollback, 1)
    const api = new DaemonClient(values.host)
    const print = (response: unknown, text: string) =>
      console.log(format === 'json' ? JSON.stringify(response, undefined, 2) : text)

    const stack = await findStackHistory(api, name)
    if (stack !== undefined) {
      if (number === undefined) print(stack, stackHistoryText(stack))
      else return await applyStack(api, name, stackAt(stack, number), { ...values, prune: true, format })
      return 0
    }
    const path = `/skep/v1/services/${encodeURIComponent(name)}`
    if (number === undefined) {
      const history = (await api.json('GET', `${path}/history`)) as History
      print(history, historyText(history))
      return 0
    }
    if (values.plan) throw new Error(`--plan works only with stacks, and ${name} is a service`)
    const response = await api.json('POST', `${path}/rollback?revision=${number}`)
    print(response, `service ${name} goes back to revision ${number}`)
    return 0
  },
}
