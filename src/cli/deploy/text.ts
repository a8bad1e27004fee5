import { relative } from 'node:path'
import type { DeployPlan, PlannedChange } from '../../routes/schema/types.js'
import type { Unused } from '../compose/stack/adapt/index.js'
import { stackImageLabel } from '../../model/stack.js'
import { changeText } from '../change-text.js'
import { table } from '../table.js'

const signs = { create: '+', update: '~', keep: '=', remove: '-', leave: '-' } as const

/** True if applying the plan would change anything. */
export function hasChanges({ changes }: DeployPlan): boolean {
  return changes.some(({ action }) => action !== 'keep' && action !== 'leave')
}

/** Formats a plan: the changes of each object, then notes and warnings. */
export function planText({ changes, volumeNotes, warnings, unplaced }: DeployPlan): string {
  const waiting = unplaced.flatMap(({ serviceName, nodes }) => [
    `! ${serviceName} fits on no node${nodes.length === 0 ? '' : ':'}`,
    ...nodes.map(({ hostname, reasons }) => `    ${hostname}: ${reasons.join('; ')}`),
  ])
  return [
    ...table(changeRows(changes)),
    ...volumeNotes.map((note) => `* ${note}`),
    ...warnings.map((text) => `! ${text}`),
    ...waiting,
  ].join('\n')
}

/**
 * Returns table rows with four columns: a diff-style sign, the object's kind, its name, and the change. Each object
 * gets one row, or more if it has several changes.
 */
export function changeRows(changes: readonly PlannedChange[]): readonly (readonly string[])[] {
  return changes.flatMap(({ kind, name, action, changes: details, note }) => {
    // Hide the label that holds the image name, because the image change is already listed.
    const texts = details.filter(({ path }) => path !== `Labels[${stackImageLabel}]`).map(changeText)
    const remark = note ?? (action === 'leave' ? 'not removed: use --prune' : [])
    const [first = '', ...more] = texts.concat(remark)
    return [[signs[action], kind, name, first], ...more.map((text) => ['', '', '', text])]
  })
}

/** Formats the warning for an ignored key, such as `! web.cpu_shares is ignored in a swarm (compose.yaml:14)`. */
export function unusedText({ key, text = 'is ignored in a swarm', position }: Unused): string {
  const place = position === undefined ? '' : ` (${relative('', position.file)}:${position.line})`
  return `! ${key} ${text}${place}`
}
