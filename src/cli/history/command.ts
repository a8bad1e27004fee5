import { Command } from 'commander'
import { tolerating } from '../../client/daemon-client.js'
import { describeRollback } from '../../model/stacks/describe-rollback.js'
import type { Run } from '../../routes/schema/runs.js'
import type { StackHistory } from '../../routes/schema/types.js'
import { call } from '../../routes/call.js'
import { changeRows } from '../deploy/text.js'
import { formatOption, hostOption, nonEmpty, printAs } from '../flags.js'
import { formatHistory } from '../change-text.js'
import { findService, getCurrentStack } from '../names/index.js'
import { formatRunCells, runHeadings } from '../run-text.js'
import { formatTable } from '../table.js'
import { connect } from '../target.js'
import { formatAge } from '../times.js'
import { mustMeanStack } from '../names/declarations.js'

export const historyCommand = new Command('history')
  .description(
    `Lists the specs that a service had, or the deployments of a stack, the newest first: when, why or by whom, and what
was changed. The values of environment variables are not shown. Without a name, lists this directory's Compose project.
'skep rollback --to N' goes back to one of them. For a cron job, also lists its recent runs.`,
  )
  .argument('[SERVICE|STACK]', '', nonEmpty)
  .addOption(hostOption())
  .addOption(
    formatOption(
      'Text for people, or the response of /skep/v1/stacks/ID/history, or that of /skep/v1/services/ID/history without its specs',
    ),
  )
  .action(async (given, { format }) => {
    const wanted = given ?? getCurrentStack()
    const api = connect()

    const stack = await tolerating([404], call(api, 'GET /skep/v1/stacks/{id}/history', { id: wanted }))
    if (stack !== undefined) {
      mustMeanStack(wanted)
      return printAs(format, stack, stackHistoryText(stack))
    }
    const history = await call(api, 'GET /skep/v1/services/{id}/history', {
      id: await findService(api, wanted),
    })
    const { runs = [] } = history
    const tables = [formatHistory(history)]
    if (runs.length > 0) tables.push(formatRuns(runs))
    // A spec has the values of its variables.
    const revisions = history.revisions.map(({ spec: _spec, ...revision }) => revision)
    printAs(format, { ...history, revisions }, tables.join('\n\n'))
  })

function formatRuns(runs: readonly Run[]): string {
  const rows = runs.map((run) => [String(run.iteration ?? '-'), ...formatRunCells(run)])
  return formatTable([['RUN', ...runHeadings], ...rows]).join('\n')
}

/** Formats a stack's history as a table, with one line per service change. */
function stackHistoryText({ deployments }: StackHistory): string {
  const rows: string[][] = []
  for (const deployment of deployments) {
    const { number, current, status, setAt, author, message, changes } = deployment
    let title = current ? `${number} (now)` : String(number)
    // The row lists the services anyway.
    const rollback = describeRollback({ ...deployment, changes: [] })
    if (rollback !== undefined) title += ` ${rollback.toLowerCase()}`
    if (status !== 'converged' && status !== 'untracked') title += ` ${status}`

    const details = message === undefined ? [] : [['message:', message]]
    // The object's kind is left out, because the history has only services.
    for (const [sign = '', , name = '', what = ''] of changeRows(changes))
      details.push([`${sign} ${name}`, what])
    const [first = [], ...more] = details
    rows.push([title, formatAge(setAt), author ?? '', ...first])
    for (const cells of more) rows.push(['', '', '', ...cells])
  }
  return formatTable([['DEPLOYMENT', 'SINCE', 'BY', 'CHANGES'], ...rows]).join('\n')
}
