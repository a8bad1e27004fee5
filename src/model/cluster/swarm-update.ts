import { listLabelNames } from '../labels/index.js'
import type { SwarmSpec } from '../spec/index.js'

/** Docker's Go client always sends all of these. A spec that lacks one was built for a single change. */
const sections = [
  'Orchestration',
  'Raft',
  'Dispatcher',
  'CAConfig',
  'TaskDefaults',
  'EncryptionConfig',
] as const

/**
 * Returns the spec that the swarm has after an update. SDKs such as docker-py send only what their caller names, and
 * Docker resets the rest, which would turn off encryption, alerts and autolock.
 * - A `skep.` label stays unless the update gives it an empty value.
 * - A spec that lacks a section keeps all settings that it omits. One with all sections replaces them, because Go omits
 *   the values that it wants to be empty.
 */
export function completeSwarmSpec(sent: SwarmSpec, current: SwarmSpec): SwarmSpec {
  if (sections.every((name) => sent[name] !== undefined))
    return { ...sent, Labels: completeLabels(sent.Labels, current.Labels) }
  return {
    ...sent,
    Labels: completeLabels(sent.Labels ?? current.Labels, current.Labels),
    Orchestration: { ...current.Orchestration, ...sent.Orchestration },
    Raft: { ...current.Raft, ...sent.Raft },
    Dispatcher: { ...current.Dispatcher, ...sent.Dispatcher },
    CAConfig: { ...current.CAConfig, ...sent.CAConfig },
    TaskDefaults: { ...current.TaskDefaults, ...sent.TaskDefaults },
    EncryptionConfig: { ...current.EncryptionConfig, ...sent.EncryptionConfig },
  }
}

function completeLabels(sent: SwarmSpec['Labels'], current: SwarmSpec['Labels']): Record<string, string> {
  const kept = Object.entries(current ?? {}).filter(([name]) => name.startsWith('skep.'))
  const labels = new Map([...kept, ...Object.entries(sent ?? {})])
  // An empty value of another name stays, so that a mistyped name is refused and does not look like a removal.
  const isRemoved = (name: string, value: string) => value === '' && listLabelNames('swarm').includes(name)
  return Object.fromEntries([...labels].filter(([name, value]) => !isRemoved(name, value)))
}
