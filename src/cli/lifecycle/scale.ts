import { Command } from 'commander'
import { getServiceMode } from '../../model/services/service-mode.js'
import { call, type Api } from '../../routes/call.js'
import { confirm } from '../ask.js'
import { followReplicas } from '../deploy/apply.js'
import { readProgress } from '../deploy/outcome.js'
import { formatEffectLines } from '../deploy/text.js'
import { hostOption, outcomeOption, parseReplicaCounts } from '../flags.js'
import { findSubject } from '../names/index.js'
import { connect } from '../target.js'

export const scaleCommand = new Command('scale')
  .summary('Set the number of replicas of services')
  .description(
    `Adds or removes replicas of the release that is deployed. Asks before they begin to share files. Waits for them,
and has the exit codes of 'skep deploy'.`,
  )
  .argument('<SERVICE=N...>', '', parseReplicaCounts)
  .option('-d, --detach', 'Do not wait for the services', false)
  .option('-y, --yes', 'Do not ask', false)
  .addOption(hostOption())
  .addOption(outcomeOption('the state of the services'))
  .action(async (counts, { detach, yes }) => {
    const api = connect()
    const planned = await Promise.all([...counts].map(([name, count]) => planUpdate(api, name, count)))
    // If a service is named twice, the last number counts.
    const updates = [...new Map(planned.map((update) => [update.id, update])).values()]
    const sharing = updates.flatMap(({ effects }) =>
      effects.filter(({ sharedData }) => sharedData.length > 0),
    )
    for (const line of formatEffectLines(sharing)) console.error(line)
    if (sharing.length > 0 && !yes) await confirm('Scale anyway?')
    for (const { effects: _, ...update } of updates) {
      const { Warnings } = await call(api, 'POST /services/{id}/update', update)
      for (const text of Warnings ?? []) console.error(`! ${text}`)
    }
    const changed = updates.map(({ id }) => id)
    if (detach) await readProgress(api, changed)
    else process.exitCode = await followReplicas(api, changed)
  })

async function planUpdate(api: Api, wanted: string, count: number) {
  const { kind, name: id } = await findSubject(api, wanted)
  if (kind === 'stack') throw new Error(`${id} is a stack: name one of its services`)
  const { Spec, Version } = await call(api, 'GET /services/{id}', { id })
  if (getServiceMode(Spec) !== 'replicated')
    throw new Error(
      `service ${id} has the mode ${getServiceMode(Spec)}, so it cannot scale: change its file, and deploy it`,
    )
  const json = { ...Spec, Mode: { Replicated: { Replicas: count } } }
  const { effects } = await call(api, 'POST /skep/v1/services/{id}/plan', { id, json })
  return { id, query: { version: Version.Index }, json, effects }
}
