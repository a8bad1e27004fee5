// Formats the output of `skep keys ls` and `skep keys rotate`.
import type { KeyKind } from '../../model/cluster/key-rotation.js'
import type { KeyList } from '../../routes/schema/keys.js'
import { timeText } from '../times.js'
import { formatRemedy } from '../status/text.js'
import { formatTable } from '../table.js'

/** Returns the names of the objects that have a kind of key, or undefined if the swarm has no such key. */
export function listKeyOwners({ keys }: KeyList, kind: KeyKind): readonly string[] | undefined {
  return keys.find((key) => key.kind === kind)?.names
}

export const listRefusals = ({ keys }: KeyList): readonly string[] => keys.flatMap(({ refusals }) => refusals)

/** Lists the kinds of keys that Skep can replace without the user. */
function formatRotatedKinds(keys: KeyList['keys']): string {
  const rotated = keys.filter(({ replacedBy }) => replacedBy === 'skep')
  return rotated.map(({ kind }) => kind).join(', ')
}

export function listText(list: KeyList): string {
  const rows = list.keys.map(({ kind, replacedBy, names }) => [
    kind,
    replacedBy === 'skep' ? 'skep keys rotate' : 'you',
    names.join(', ') || '-',
  ])
  const lines = formatTable([['KEY', 'REPLACED BY', 'OF'], ...rows])
  const { rotation } = list
  if (rotation === undefined) return lines.join('\n')
  const state = rotation.nextStep === undefined ? ['It has finished.'] : unfinishedLines(rotation)
  return [
    ...lines,
    '',
    `The last rotation began at ${timeText(rotation.startedAt)}.`,
    ...state,
    ...userLines(list),
  ].join('\n')
}

/** Says what a user must know before a rotation. */
export function planText(list: KeyList): string {
  const users = listKeyOwners(list, "users' CA") ?? []
  const lines = [
    `Skep will replace: ${formatRotatedKinds(list.keys)}.`,
    `These managers get the new keys, so none of them may be stolen: ${listKeyOwners(list, 'data keys')?.join(', ')}.`,
  ]
  if (users.length > 0) lines.push(`These users lose their access until you renew it: ${users.join(', ')}.`)
  return lines.join('\n')
}

export function formatResult(list: KeyList): string {
  const { rotation, keys } = list
  const done = keys.filter(({ refusals }) => refusals.length === 0)
  const state =
    rotation?.nextStep === undefined ? [`Replaced: ${formatRotatedKinds(done)}.`] : unfinishedLines(rotation)
  return [...state, ...userLines(list)].join('\n')
}

function unfinishedLines({ waitsFor }: NonNullable<KeyList['rotation']>): readonly string[] {
  return [
    "! The rotation has not finished. To continue, run 'skep keys rotate'.",
    ...waitsFor.map((text) => `  ${text}`),
  ]
}

/** Lists the refused replacements, and the steps that are left to the user. */
function userLines(list: KeyList): readonly string[] {
  return [
    ...listRefusals(list).map((text) => `! ${text}`),
    '',
    'If the old keys were stolen, you must do the rest:',
    ...list.keys.flatMap(({ remedies }) => remedies.flatMap(formatRemedy)),
  ]
}
