import { Command } from 'commander'
import { call } from '../../routes/call.js'
import type { AuditResponse } from '../../routes/schema/access.js'
import { formatOption, hostOption, printAs, wholeNumber } from '../flags.js'
import { formatTable } from '../table.js'
import { connect } from '../target.js'
import { formatAge } from '../times.js'

export const auditCommand = new Command('audit')
  .summary('Show who has changed what')
  .description(
    'Lists changes, commands in containers and refusals, oldest first, with the user and its address.',
  )
  .option('--stack <STACK>', 'Only the records of this stack')
  .option('--user <USER>', 'Only the records of this user')
  .option('-n, --last <N>', 'Only so many of the newest records', wholeNumber(1), 100)
  .addOption(hostOption())
  .addOption(formatOption('A table, or the records of /skep/v1/audit'))
  .action(async ({ stack = '', user = '', last, format }) => {
    const query = { stack, user, limit: last }
    const { records } = await call(connect(), 'GET /skep/v1/audit', { query })
    const rows = records.map((record) => [
      formatAge(record.time),
      record.user,
      record.from,
      record.action,
      resultText(record),
    ])
    const text = formatTable([['TIME', 'USER', 'FROM', 'ACTION', 'RESULT'], ...rows]).join('\n')
    printAs(format, records, text)
  })

function resultText({ result, reason, count }: AuditResponse): string {
  const text = reason === undefined ? result : `${result}: ${reason}`
  return count > 1 ? `${text} (${count} times)` : text
}
