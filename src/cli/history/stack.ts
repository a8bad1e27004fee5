import type { StackHistory } from '../../routes/schema/types.js'
import { tolerating, type DaemonClient } from '../../client/daemon-client.js'
import type { Stack } from '../compose/stack/stack.js'
import { changeRows } from '../deploy/text.js'
import { table } from '../table.js'
import { timeText } from '../change-text.js'

/** Fetches a stack's history. Returns undefined if the stack does not exist. */
export async function findStackHistory(api: DaemonClient, name: string): Promise<StackHistory | undefined> {
  const path = `/skep/v1/stacks/${encodeURIComponent(name)}/history`
  return (await tolerating([404], api.json('GET', path))) as StackHistory | undefined
}

/**
 * Returns the stack as it was after the given deployment.
 * @throws {Error} if the deployment is unknown, or is the current one.
 */
export function stackAt({ stackName, deployments }: StackHistory, number: number): Omit<Stack, 'unused'> {
  const found = deployments.find(({ deployment }) => deployment === number)
  if (found === undefined) {
    const known = deployments.map(({ deployment }) => deployment).join(', ')
    throw new Error(`stack ${stackName} has no deployment ${number}: it has ${known}`)
  }
  if (found.current) throw new Error(`stack ${stackName} is at deployment ${number} already`)
  // The schema also describes requests, so its fields are optional. A stored stack has all of them.
  return found.stack as Omit<Stack, 'unused'>
}

/** Formats a stack's history as a table, with one line per service change. */
export function stackHistoryText({ deployments }: StackHistory): string {
  const rows = deployments.flatMap(({ deployment, current, setAt, author, changes }) => {
    // Omit the object type column, because every row of the history is a service.
    const lines = changeRows(changes).map(([sign = '', , name = '', what = '']) => [`${sign} ${name}`, what])
    const [first = [], ...more] = lines
    const number = `${deployment}${current ? ' (now)' : ''}`
    return [[number, timeText(setAt), author ?? '', ...first], ...more.map((line) => ['', '', '', ...line])]
  })
  return table([['DEPLOYMENT', 'SINCE', 'BY', 'CHANGES'], ...rows]).join('\n')
}
