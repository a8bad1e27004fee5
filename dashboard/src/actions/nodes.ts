import { ownValue } from '../../../src/env/own.js'
import { explainStrandedTasks } from '../../../src/model/nodes/drain.js'
import { argv, quoteCommand } from '../../../src/model/text/shell.js'
import { hostname, nodeName, nodes } from '../api/derived.js'
import { ApiError, call } from '../api/http.js'
import type { DrainedTask, Node } from '../api/types.js'
import { group } from '../model/group.js'
import type { Action, Preview } from '../parts/dialog.js'
import { startAndWatch } from './operations.js'

type Availability = 'active' | 'pause' | 'drain'

type SpecEdit = (spec: Node['Spec']) => Partial<Node['Spec']>

/** Reads the node again before updating it, so that changes made while the dialog was open are kept. */
async function update(id: string, edit: SpecEdit): Promise<void> {
  const { Spec, Version } = await call('GET /nodes/{id}', { id })
  await call('POST /nodes/{id}/update', {
    id,
    query: { version: Version.Index },
    json: { ...Spec, ...edit(Spec) },
  })
}

async function previewUpdate(id: string, edit: SpecEdit): Promise<Preview> {
  const { Spec } = await call('GET /nodes/{id}', { id })
  return call('POST /skep/v1/nodes/{id}/plan', { id, json: { ...Spec, ...edit(Spec) } })
}

const words: Readonly<Record<Availability, readonly [verb: string, done: string]>> = {
  active: ['Activate', 'is active.'],
  pause: ['Pause', 'takes no new tasks.'],
  drain: ['Drain', 'is being drained.'],
}

export function setAvailability(node: Node, availability: Availability): Action {
  const name = hostname(node)
  const [verb, done] = words[availability]
  return {
    title: `${verb} ${name}`,
    verb,
    preview: () => previewAvailability(node, availability),
    command: () => argv('docker node update', { '--availability': availability }, name),
    run: () => update(node.ID, () => ({ Availability: availability })),
    done: `${name} ${done}`,
  }
}

async function previewAvailability(node: Node, availability: Availability): Promise<Preview> {
  const changes = [{ path: 'Availability', before: node.Spec.Availability, after: availability }]
  const plan = await previewUpdate(node.ID, () => ({ Availability: availability }))
  if (availability !== 'drain') return { ...plan, changes }
  const { tasks, outage } = await call('POST /skep/v1/nodes/{id}/drain/plan', { id: node.ID })
  const notes = tasks.length === 0 ? ['No task runs here.'] : describeOutcomes(tasks.filter(isHarmless))
  if (tasks.some((task) => task.leavesData))
    notes.push(
      `To move the volumes too, choose Move data instead, or run ${quoteCommand(argv('skep drain --move-data', hostname(node)))}.`,
    )
  if (node.ManagerStatus !== undefined) notes.push('The node stays a manager.')
  return {
    changes,
    notes,
    warnings: [
      ...(outage === undefined ? [] : [outage]),
      ...describeOutcomes(tasks.filter((task) => !isHarmless(task))),
    ],
  }
}

export function drainWithData(node: Node): Action {
  const name = hostname(node)
  const request = { id: node.ID, query: { moveData: true } }
  return {
    title: `Move the data off ${name}, and drain it`,
    verb: 'Move data',
    preview: async () => {
      const { moves, obstacles, tasks, outage } = await call('POST /skep/v1/nodes/{id}/drain/plan', request)
      const reasons = obstacles.map(
        ({ name, users, reason }) => `${name} of ${users.join(', ')} cannot move: ${reason}.`,
      )
      const stranded = node.Spec.Availability === 'drain' ? undefined : explainStrandedTasks(name, tasks)
      if (reasons.length > 0 || stranded !== undefined)
        return { warnings: reasons, refusal: stranded ?? 'The node would keep that data.' }
      const notes = moves.map(
        ({ volumes, users, targets: [target] }) =>
          `${volumes.join(', ')} of ${users.join(', ')} will move to ${target?.hostname}.`,
      )
      notes.push(moves.length > 0 ? 'A service is down while its data moves.' : 'No service has data here.')
      const others = tasks.filter(({ outcome, leavesData }) => outcome !== 'move with its data' || leavesData)
      return {
        notes: [...notes, ...describeOutcomes(others.filter(isHarmless))],
        warnings: [
          ...(outage === undefined ? [] : [outage]),
          ...describeOutcomes(others.filter((task) => !isHarmless(task))),
        ],
      }
    },
    command: () => argv('skep drain --move-data', name),
    run: () => startAndWatch(call('POST /skep/v1/nodes/{id}/drain', request)),
    done: `${name} is being emptied.`,
  }
}

const isHarmless = ({ outcome }: DrainedTask): boolean => outcome === 'move' || outcome === 'stop'

/** Returns one sentence for each group of tasks that a drain treats alike. */
function describeOutcomes(tasks: readonly DrainedTask[]): string[] {
  return [...group(tasks, describeDrainOutcome)].map(([outcome, members]) => {
    const names = members.map(({ taskName }) => withoutTaskId(taskName))
    const more = names.length > 3 ? ` and ${names.length - 3} more` : ''
    return `${names.slice(0, 3).join(', ')}${more} will ${outcome}.`
  })
}

function describeDrainOutcome({ outcome, reason, hostnames }: DrainedTask): string {
  const places = hostnames.length > 3 ? `one of ${hostnames.length} nodes` : hostnames.join(' or ')
  if (outcome === 'move') return `move to ${places}`
  return outcome === 'move without its data'
    ? `move to ${places} without the data: ${reason}`
    : `${outcome}: ${reason}`
}

const withoutTaskId = (taskName: string) => taskName.replace(/(\.\w{25})+$/, '')

export function setLabel(node: Node, label: string, value: string): Action {
  const name = hostname(node)
  const { Labels = {} } = node.Spec
  return {
    title: `Label ${name}`,
    fields: [
      { name: 'label', label: 'Label', value: label },
      { name: 'value', label: 'Value', value, isOptional: true },
    ],
    verb: 'Set label',
    async preview({ label: key = '', value: after = '' }) {
      if (key.includes('=')) return { refusal: 'Write the part after = into the field Value.' }
      const before = ownValue(Labels, key)
      if (before === after) return { refusal: `${name} has this label already.` }
      return {
        ...(await previewUpdate(node.ID, withLabel(key, after))),
        changes: [{ path: `label ${key}`, ...(before !== undefined && { before }), after }],
      }
    },
    command: ({ label: key = '', value: after = '' }) =>
      argv('docker node update', { '--label-add': `${key}=${after}` }, name),
    run: ({ label: key = '', value: after = '' }) => update(node.ID, withLabel(key, after)),
    done: `${name} has the label.`,
  }
}

const withLabel =
  (key: string, value: string): SpecEdit =>
  ({ Labels }) => ({ Labels: { ...Labels, [key]: value } })

export function removeLabel(node: Node, key: string): Action {
  const name = hostname(node)
  const edit: SpecEdit = ({ Labels = {} }) => ({
    Labels: Object.fromEntries(Object.entries(Labels).filter(([other]) => other !== key)),
  })
  return {
    title: `Remove the label ${key} from ${name}`,
    verb: 'Remove label',
    isDangerous: true,
    preview: async () => ({
      ...(await previewUpdate(node.ID, edit)),
      changes: [{ path: `label ${key}`, before: ownValue(node.Spec.Labels, key) }],
    }),
    command: () => argv('docker node update', { '--label-rm': key }, name),
    run: () => update(node.ID, edit),
    done: `${name} no longer has the label.`,
  }
}

export function setRole(node: Node, role: 'worker' | 'manager'): Action {
  const name = hostname(node)
  const verb = role === 'manager' ? 'Promote' : 'Demote'
  return {
    title: `${verb} ${name}`,
    verb,
    isDangerous: role === 'worker',
    preview: async () => ({
      ...(await previewUpdate(node.ID, () => ({ Role: role }))),
      changes: [{ path: 'Role', before: node.Spec.Role, after: role }],
    }),
    command: () => argv(`docker node ${verb.toLowerCase()}`, name),
    run: () => update(node.ID, () => ({ Role: role })),
    done: `${name} becomes a ${role}.`,
  }
}

export function removeNode(node: Node, whenDone: () => void): Action {
  const name = hostname(node)
  return {
    title: `Remove ${name}`,
    verb: 'Remove',
    isDangerous: true,
    preview: () =>
      call('POST /skep/v1/nodes/{id}/remove/plan', { id: node.ID }).catch((error: unknown) => {
        // The removal will be refused too, and a second dialog then offers to force it.
        if (error instanceof ApiError && hasData(error)) return { warnings: [error.message] }
        throw error
      }),
    command: () => argv('docker node rm', name),
    run: async () => {
      await call('DELETE /nodes/{id}', { id: node.ID })
      whenDone()
    },
    override: (refusal) => (hasData(refusal) ? forceRemoval(node, refusal.message, whenDone) : undefined),
    done: `${name} is removed.`,
  }
}

const hasData = ({ status }: ApiError) => status === 409

/** @param refusal the daemon's reason to keep the node. */
function forceRemoval(node: Node, refusal: string, whenDone: () => void): Action {
  const name = hostname(node)
  return {
    title: `${name} still has data`,
    verb: 'Remove by force',
    isDangerous: true,
    confirmation: { label: 'Name of the node, to confirm', text: name },
    preview: () => ({ warnings: [refusal] }),
    command: () => argv('docker node rm --force', name),
    run: async () => {
      await call('DELETE /nodes/{id}', { id: node.ID, query: { force: true } })
      whenDone()
    },
    done: `${name} is removed.`,
  }
}

const listedMoves = 12

export const rebalance: Action = {
  title: 'Rebalance the swarm',
  verb: 'Move tasks',
  preview: async () => {
    const { moves, obstacles } = await call('POST /skep/v1/rebalance/plan')
    if (moves.length === 0)
      return {
        refusal:
          nodes.value.length < 2 ? 'There is only one node.' : 'The tasks are spread as well as they can be.',
        notes: obstacles.map(({ serviceName, text }) => `${serviceName} ${text}`),
      }
    const texts = moves.map(
      ({ taskName, fromNodeId, toNodeId }) =>
        `${withoutTaskId(taskName)}: ${nodeName(fromNodeId)} → ${nodeName(toNodeId)}`,
    )
    const notes = ['Each new task starts before the old one stops.', ...texts.slice(0, listedMoves)]
    if (texts.length > listedMoves) notes.push(`and ${texts.length - listedMoves} more`)
    return { notes }
  },
  command: () => argv('skep rebalance'),
  run: () => call('POST /skep/v1/rebalance'),
  done: 'Tasks are moving.',
}
