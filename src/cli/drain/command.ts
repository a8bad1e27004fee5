import { Command } from 'commander'
import type { NodeSpec } from '../../model/spec/index.js'
import { DaemonClient } from '../daemon-client.js'
import type { Explanation } from '../explain/text.js'
import { formatOption, hostOption } from '../flags.js'

interface NodeResponse {
  readonly ID: string
  readonly Version: { readonly Index: number }
  readonly Spec: NodeSpec
}

interface TaskResponse {
  readonly ID: string
  readonly Slot?: number
  readonly DesiredState: string
}

/** The effect of a drain on one task. */
interface Forecast {
  readonly taskName: string
  readonly outcome: 'wait' | 'move' | 'move without its data'
  readonly reason: string
}

/** `skep drain` exists because `docker node update --availability drain` cannot return warnings. */
export const drainCommand = new Command('drain')
  .summary('Drain a node, and name the tasks that will wait')
  .description(
    `Drains a node, like 'docker node update --availability drain'. Names the tasks that will wait because no other node
can run them, and those that will move without their data.`,
  )
  .argument('<NODE>')
  .option('--dry-run', 'Only print what would happen')
  .addOption(hostOption())
  .addOption(formatOption('Text for people, or a list with an entry for each task'))
  .action(async (name, { dryRun, host, format }) => {
    const api = new DaemonClient(host)
    const { ID, Version, Spec } = (await api.json(
      'GET',
      `/nodes/${encodeURIComponent(name)}`,
    )) as NodeResponse
    const forecasts = await forecastDrain(api, ID)
    if (!dryRun)
      await api.json('POST', `/nodes/${ID}/update?version=${Version.Index}`, {
        json: { ...Spec, Availability: 'drain' },
      })
    const lines = forecasts.map(
      ({ taskName, outcome, reason }) => `${taskName} will ${outcome}${reason && `: ${reason}`}`,
    )
    const result = dryRun ? 'Nothing was changed.' : `${name} is being drained.`
    console.log(format === 'json' ? JSON.stringify(forecasts, undefined, 2) : [...lines, result].join('\n'))
  })

async function forecastDrain(api: DaemonClient, nodeId: string): Promise<readonly Forecast[]> {
  const filters = encodeURIComponent(JSON.stringify({ node: [nodeId] }))
  const tasks = (await api.json('GET', `/tasks?filters=${filters}`)) as readonly TaskResponse[]
  const forecasts: Forecast[] = []
  for (const { ID } of tasks.filter(isReplica))
    forecasts.push(forecastOf((await api.json('GET', `/skep/v1/tasks/${ID}/explain`)) as Explanation))
  return forecasts.sort((a, b) => a.taskName.localeCompare(b.taskName))
}

function isReplica({ Slot = 0, DesiredState }: TaskResponse): boolean {
  return Slot > 0 && ['ready', 'running'].includes(DesiredState)
}

function forecastOf({ taskName, nodeId, nodes, localData = [] }: Explanation): Forecast {
  const reason = localData.join(', ')
  if (!nodes.some((node) => node.fits && node.nodeId !== nodeId))
    return { taskName, outcome: 'wait', reason: reason || 'no other node can run it' }
  return { taskName, outcome: reason === '' ? 'move' : 'move without its data', reason }
}
