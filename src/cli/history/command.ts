import { Command } from 'commander'
import { tolerating } from '../../client/daemon-client.js'
import type { StackHistory } from '../../routes/schema/types.js'
import { call } from '../../routes/call.js'
import { changeRows } from '../deploy/text.js'
import { formatOption, hostOption, nonEmpty, printAs } from '../flags.js'
import { historyText } from '../change-text.js'
import { findService, stackHere } from '../names/index.js'
import { table } from '../table.js'
import { connect } from '../target.js'
import { formatAge } from '../times.js'
import { mustMeanStack } from '../names/declarations.js'

export const historyCommand = new Command('history')
  .summary('List the specs of a service or the deployments of a stack')
  .description(
    `Lists the specs that a service had, or the deployments of a stack, the newest first: when, why or by whom, and what
was changed. The values of environment variables are not shown. Without a name, lists this directory's Compose project.
'skep rollback --to N' goes back to one of them.`,
  )
  .argument('[SERVICE|STACK]', '', nonEmpty)
  .addOption(hostOption())
  .addOption(
    formatOption(
      'Text for people, or what /skep/v1/services/ID/history or /skep/v1/stacks/ID/history answers',
    ),
  )
  .action(async (given, { format }) => {
    const wanted = given ?? stackHere()
    const api = connect()

    const stack = await tolerating([404], call(api, 'GET /skep/v1/stacks/{id}/history', { id: wanted }))
    if (stack !== undefined) {
      mustMeanStack(wanted)
      return printAs(format, stack, stackHistoryText(stack))
    }
    const history = await call(api, 'GET /skep/v1/services/{id}/history', {
      id: await findService(api, wanted),
    })
    printAs(format, history, historyText(history))
  })

/** Formats a stack's history as a table, with one line per service change. */
function stackHistoryText({ deployments }: StackHistory): string {
  const rows = deployments.flatMap(({ number, current, status, setAt, author, message, changes }) => {
    // Omit the object type column, because every row of the history is a service.
    const lines = changeRows(changes).map(([sign = '', , name = '', what = '']) => [`${sign} ${name}`, what])
    const [first = [], ...more] = message === undefined ? lines : [['message:', message], ...lines]
    const verdict = status === 'converged' || status === 'untracked' ? '' : ` ${status}`
    const title = `${number}${current ? ' (now)' : ''}${verdict}`
    return [[title, formatAge(setAt), author ?? '', ...first], ...more.map((line) => ['', '', '', ...line])]
  })
  return table([['DEPLOYMENT', 'SINCE', 'BY', 'CHANGES'], ...rows]).join('\n')
}
