import { Command } from 'commander'
import { witnessLabel } from '../../model/cluster/bucket-witness.js'
import { labelDefinitions, readLabel } from '../../model/labels/index.js'
import { tunnelPortLabel } from '../../model/networks/tunnel-port.js'
import { call, type Api } from '../../routes/call.js'
import { env, pause } from '../env.js'
import { formatOption, hostOption, printAs, collectRepeated } from '../flags.js'
import { readWithRetries } from '../operations/watch.js'
import { connect } from '../target.js'
import { printUnwrapped } from '../output.js'

type Labels = Readonly<Record<string, string>>

const pollMs = 250
const bucketVoteTimeoutMs = 60_000

/** The help text of each swarm label, without the Markdown of its documentation. */
const labelLines = [...labelDefinitions]
  .filter(([, { of }]) => of.includes('swarm'))
  .map(
    ([name, { doc, value }]) => `  ${name}: ${value.expected}\n    ${doc.replaceAll(/[[`]|\]\(.*?\)/g, '')}`,
  )

export const labelCommand = new Command('label')
  .summary('Set, remove or list labels of the swarm')
  .description(
    `Sets labels of the swarm, or lists them if there are no arguments. All other settings of the swarm stay as they are.
For skep.encrypt, skep.encrypt.port and skep.witness, it waits until the change has taken effect.

Skep reads these labels:
${labelLines.join('\n')}`,
  )
  .argument('[KEY=VALUE...]')
  .option('--rm <KEY>', 'Remove this label (may be repeated)', collectRepeated, [])
  .addOption(hostOption())
  .addOption(formatOption('KEY=VALUE lines, or a JSON object with all labels'))
  .action(async (added, { rm, format }) => {
    const api = connect()
    if (added.some((text) => text.startsWith(`${witnessLabel}=`) && !text.endsWith('=')))
      await removeLostWitness(api)
    const labels = await relabelSwarm(api, added, rm)
    const isChanged = (key: string) => rm.includes(key) || added.some((text) => text.startsWith(`${key}=`))
    if (isChanged(tunnelPortLabel)) await awaitEncryption(api)
    const warnings = [
      ...(isChanged('skep.encrypt') ? await awaitEncryption(api) : []),
      ...(isChanged(witnessLabel) ? await awaitBucketVote(api) : []),
    ]
    for (const warning of warnings) console.error(`WARNING: ${warning}`)
    if (format === 'json') printAs(format, labels)
    else for (const [key, value] of Object.entries(labels)) printUnwrapped(`${key}=${value}\n`)
  })

/** A wait outlasts a restart of the daemon. */
const readStatus = (api: Api) => readWithRetries(() => call(api, 'GET /skep/v1/status'))

/**
 * Waits until all nodes that are not down have applied the labels `skep.encrypt` and `skep.encrypt.port`.
 * @returns a warning for each node that may still send clear text.
 * @throws {Error} if the switch is stuck. It continues by itself once the cause is gone.
 */
export async function awaitEncryption(api: Api): Promise<readonly string[]> {
  for (;;) {
    const { Spec } = await readWithRetries(() => call(api, 'GET /swarm'))
    const { encryption, tunnel, problems, acknowledged, downNodes } = await readStatus(api)
    if (!(tunnel?.isChanging ?? encryption !== (readLabel(Spec.Labels, 'skep.encrypt') ?? 'off'))) {
      if (encryption === 'off') return []
      return downNodes.map(
        ({ hostname }) =>
          `node ${hostname} is down. If it has missed the switch, it can send clear text until it reaches a manager`,
      )
    }
    const problem = [...problems, ...acknowledged].find(
      ({ kind }) => kind === 'encryption' || kind === 'no-leader',
    )
    if (problem !== undefined) throw new Error(`the label is set, but ${problem.text}. See 'skep status'`)
    await pause(pollMs)
  }
}

/** A witness whose object is lost never votes again. Removing the label lets the next one create a new witness. */
async function removeLostWitness(api: Api): Promise<void> {
  const { managers } = await call(api, 'GET /skep/v1/status')
  if (managers.bucketVote !== 'lost') return
  await relabelSwarm(api, [], [witnessLabel])
  await awaitBucketVote(api)
}

/**
 * Waits until both managers have tried the bucket's vote, or until it is gone.
 * @returns a warning if the label is set, but the swarm does not have two managers.
 * @throws {Error} if a manager cannot use the bucket, or does not respond. The swarm keeps trying.
 */
export async function awaitBucketVote(api: Api): Promise<readonly string[]> {
  const untilMs = env.monotonicMs() + bucketVoteTimeoutMs
  for (;;) {
    const { managers, problems, acknowledged } = await readStatus(api)
    const { bucketVote, total } = managers
    if (bucketVote === 'ready' || bucketVote === undefined) return []
    if (bucketVote === 'unused') {
      const remedy = total === 1 ? ". Run 'skep host add USER@HOST' for a second server" : ''
      return [`the bucket votes only beside two managers, and the swarm has ${total}${remedy}`]
    }
    const problem = [...problems, ...acknowledged].find(({ kind }) => kind === 'no-spare-vote')
    if (problem !== undefined) throw new Error(`the label is set, but ${problem.text}. See 'skep status'`)
    if (env.monotonicMs() > untilMs)
      throw new Error("the label has changed, but the managers have not applied it yet. See 'skep status'")
    await pause(pollMs)
  }
}

/** Changes the swarm's labels as `changedLabels` does, and returns all of them. */
export async function relabelSwarm(
  api: Api,
  added: readonly string[],
  removed: readonly string[],
): Promise<Labels> {
  const inspect = () => call(api, 'GET /swarm')
  if (added.length + removed.length > 0) {
    const { Spec, Version } = await inspect()
    // The daemon keeps a `skep.` label unless it gets an empty value.
    const emptied = removed.filter((key) => key.startsWith('skep.')).map((key) => [key, ''] as const)
    const Labels = { ...Object.fromEntries(emptied), ...changedLabels(Spec.Labels ?? {}, added, removed) }
    const json = { ...Spec, Labels }
    await call(api, 'POST /swarm/update', { query: { version: Version.Index }, json })
  }
  // Return what the swarm has stored, not the input, because the swarm redacts the URL in `skep.notify`.
  return changedLabels((await inspect()).Spec.Labels ?? {}, [], [])
}

/**
 * Removes and adds labels, and returns the result sorted by key.
 * @param added labels in the form `KEY=VALUE`.
 * @throws {Error} if an added label lacks `=`, a `skep.` label its value, or a removed label does not exist.
 */
export function changedLabels(before: Labels, added: readonly string[], removed: readonly string[]): Labels {
  const labels = new Map(Object.entries(before))
  for (const key of removed) {
    if (!labels.delete(key)) throw new Error(`the swarm has no label ${key}`)
  }
  for (const text of added) {
    // A URL with a parameter would otherwise become a label, with its token in the key.
    if (/^\w+:\/\//.test(text))
      throw new Error("a URL is no label: put a list of URLs in quotes, as in skep.notify='URL URL'")
    const [, key, value = ''] = /^([^=]+)=(.*)$/s.exec(text) ?? []
    if (key === undefined) throw new Error(`invalid label "${text}": must be KEY=VALUE`)
    // An unset variable, as in `skep.notify=$URL`, must not remove the label.
    if (value === '' && key.startsWith('skep.'))
      throw new Error(`label ${key} has no value: give it one, or remove it with --rm ${key}`)
    labels.set(key, value)
  }
  return Object.fromEntries([...labels].toSorted(([a], [b]) => (a < b ? -1 : 1)))
}
