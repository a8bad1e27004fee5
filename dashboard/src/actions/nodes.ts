import { ownValue } from '../../../src/env/own.js'
import { argv, quoteCommand } from '../../../src/model/text/shell.js'
import { hostname, nodeName, nodes, tasksByNode } from '../api/derived.js'
import { call } from '../api/http.js'
import { swarm } from '../api/live.js'
import type { DrainedTask, Node } from '../api/types.js'
import { count } from '../model/format.js'
import { group } from '../model/group.js'
import { isActive } from '../model/slots.js'
import { addTargetFlags } from '../parts/copy.js'
import type { Action, Preview } from '../parts/dialog.js'

type Availability = 'active' | 'pause' | 'drain'

/** Reads the node again before updating it, so that changes made while the dialog was open are kept. */
async function update(id: string, change: (spec: Node['Spec']) => Partial<Node['Spec']>): Promise<void> {
  const { Spec, Version } = await call('GET /nodes/{id}', { id })
  await call('POST /nodes/{id}/update', {
    id,
    query: { version: Version.Index },
    json: { ...Spec, ...change(Spec) },
  })
}

const words: Readonly<Record<Availability, readonly [verb: string, done: string]>> = {
  active: ['Activate', 'takes tasks again.'],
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
  if (availability === 'active')
    return {
      changes,
      notes: ['New tasks may run here. Running tasks stay where they are; to move some, rebalance.'],
    }
  if (availability === 'pause') {
    const active = (tasksByNode.value.get(node.ID) ?? []).filter(isActive)
    return {
      changes,
      notes: [`${count(active.length, 'task')} will continue to run here. New tasks run on other nodes.`],
    }
  }
  const { tasks } = await call('POST /skep/v1/nodes/{id}/drain/plan', { id: node.ID })
  const isHarmless = ({ outcome }: DrainedTask) => outcome === 'move' || outcome === 'stop'
  const notes = tasks.length === 0 ? ['No task runs here.'] : describeOutcomes(tasks.filter(isHarmless))
  if (tasks.some((task) => task.leavesData))
    notes.push(
      `To move the volumes too, run ${quoteCommand(argv('skep drain --move-data', hostname(node)))}.`,
    )
  if (node.ManagerStatus !== undefined) notes.push('The node stays a manager.')
  return { changes, notes, warnings: describeOutcomes(tasks.filter((task) => !isHarmless(task))) }
}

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

const withoutTaskId = (taskName: string) => taskName.replace(/\.\w{25}$/, '')

export function setLabel(node: Node, label: string, value: string): Action {
  const name = hostname(node)
  const { Labels = {} } = node.Spec
  return {
    title: `Label ${name}`,
    fields: [
      { name: 'label', label: 'Label', value: label },
      { name: 'value', label: 'Value', value },
    ],
    verb: 'Set label',
    preview({ label: key = '', value: after }) {
      const before = ownValue(Labels, key)
      return {
        changes:
          key === '' ? [] : [{ path: `Labels[${key}]`, ...(before !== undefined && { before }), after }],
        notes: ['Services whose constraints use this label may start or stop tasks on this node.'],
      }
    },
    command: ({ label: key = '', value: after = '' }) =>
      argv('docker node update', { '--label-add': `${key}=${after}` }, name),
    run: ({ label: key = '', value: after = '' }) =>
      update(node.ID, (spec) => ({ Labels: { ...spec.Labels, [key]: after } })),
    done: `${name} has the label.`,
  }
}

export function setRole(node: Node, role: 'worker' | 'manager'): Action {
  const name = hostname(node)
  const verb = role === 'manager' ? 'Promote' : 'Demote'
  return {
    title: `${verb} ${name}`,
    verb,
    isDangerous: role === 'worker',
    preview: () => ({
      changes: [{ path: 'Role', before: node.Spec.Role, after: role }],
      ...quorumAfter(role === 'manager' ? 1 : -1),
    }),
    command: () => argv(`docker node ${verb.toLowerCase()}`, name),
    run: () => update(node.ID, () => ({ Role: role })),
    done: `${name} becomes a ${role}.`,
  }
}

/** Describes how many managers may fail after one is added or removed. */
function quorumAfter(difference: number): Omit<Preview, 'changes'> {
  const { managers } = swarm.value ?? {}
  if (managers === undefined) return {}
  const total = managers.total + difference
  if (total === 0) return { refusal: 'It is the only manager.' }
  const bucketVotes = total === 2 && managers.bucketVote !== undefined ? 1 : 0
  const spare = managers.reachable + difference + bucketVotes - (Math.floor(total / 2) + 1)
  const text = `The swarm will have ${count(total, 'manager')}, and can lose ${spare <= 0 ? 'none' : spare}.`
  return spare <= 0 ? { warnings: [text] } : { notes: [text] }
}

export function removeNode(node: Node, whenDone: () => void): Action {
  const name = hostname(node)
  const isUp = node.Status.State === 'ready' || node.Status.State === 'disconnected'
  return {
    title: `Remove ${name}`,
    verb: 'Remove',
    isDangerous: true,
    preview() {
      if (node.ManagerStatus !== undefined) return { refusal: 'The node is a manager. Demote it first.' }
      const notes = ['Its certificate will be refused from now on. To come back, it must join again.']
      if (isUp) return { notes, refusal: 'The node is up. Run `docker swarm leave` there first.' }
      return { notes }
    },
    command: () => argv('docker node rm', name),
    run: async () => {
      await call('DELETE /nodes/{id}', { id: node.ID })
      whenDone()
    },
    override: ({ status, message }) => (status === 409 ? forceRemoval(node, message, whenDone) : undefined),
    done: `${name} is removed.`,
  }
}

/** @param refusal the daemon's reason to keep the node. */
function forceRemoval(node: Node, refusal: string, whenDone: () => void): Action {
  const name = hostname(node)
  return {
    title: `${name} still has data`,
    verb: 'Remove by force',
    isDangerous: true,
    confirmation: { label: 'Name of the node, to confirm', text: name },
    preview: () => ({ warnings: [addTargetFlags(refusal)] }),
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
