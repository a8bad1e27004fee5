import { Command } from 'commander'
import { formatCrashEnd } from '../../model/tasks/task-end.js'
import { call } from '../../routes/call.js'
import type { CrashResponse } from '../../routes/schema/logs.js'
import { formatOption, hostOption, nonEmpty, printAs } from '../flags.js'
import { findScope } from '../names/index.js'
import { connect } from '../target.js'
import { formatAge, timeText } from '../times.js'

export const crashesCommand = new Command('crashes')
  .summary('Show why services have crashed')
  .description(
    `Shows the first crash of each series, the newest last, with its exit code and the end of its log. The swarm keeps
these after the containers are gone. Without a name, shows those of all services.`,
  )
  .argument('[SERVICE|STACK]', '', nonEmpty)
  .addOption(hostOption())
  .addOption(formatOption('Text for people, or the response of /skep/v1/crashes'))
  .action(async (given, { format }) => {
    const api = connect()
    const name = await findScope(api, given ?? '')
    const response = await call(api, 'GET /skep/v1/crashes', { query: { name } })
    const texts = response.crashes.toReversed().map(formatCrash)
    printAs(format, response, texts.join('\n\n') || 'No crash is recorded.')
  })

function formatCrash(crash: CrashResponse): string {
  const { taskName, endedAt, lastLines, count, latestAt } = crash
  const lines = [
    `${timeText(endedAt)} (${formatAge(endedAt).toLowerCase()}): ${taskName} ${formatCrashEnd(crash)}`,
  ]
  if (count > 1) lines.push(`  The first of ${count} such crashes, until ${timeText(latestAt)}.`)
  if (lastLines === undefined) lines.push('  Its log has not been read.')
  else if (lastLines.length === 0) lines.push('  Its log is empty.')
  else lines.push(...lastLines.map((line) => `  | ${line}`))
  return lines.join('\n')
}
