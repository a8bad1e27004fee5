import type { DeployPlan, PlannedChange, SpecChange } from '../../routes/schema/types.js'
import { changeTexts, withoutHash, type ShippedPaths } from '../change-text.js'
import { table } from '../table.js'
import { usesLocalImage } from '../../model/images/local-images.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { effectSentences, isLasting, type ServiceEffect } from '../../model/stacks/effects.js'

const signs = { create: '+', update: '~', keep: '=', remove: '-', leave: '-' } as const

/** True if applying the plan would change anything. */
export function hasChanges({ changes }: DeployPlan): boolean {
  return changes.some(({ action }) => action !== 'keep' && action !== 'leave')
}

/**
 * Shortens a plan that is carried out at once. The display then names each service, and the last line names the
 * release and measures the downtime.
 */
export function briefPlan(plan: DeployPlan, specs: readonly ServiceSpec[]): DeployPlan {
  const changes = plan.changes.flatMap((change) => {
    const isBuilt = usesLocalImage(specs.find(({ Name }) => Name === change.name)?.Labels)
    const fields = change.changes
      .filter((field) => !(isBuilt && keepsImageTag(field)))
      .map(({ beforeRelease: _before, afterRelease: _after, ...field }) => field)
    const isNews = signs[change.action] === '-' || change.note !== undefined || changeTexts(fields).length > 0
    return isNews ? { ...change, changes: fields } : []
  })
  return { ...plan, changes, effects: plan.effects.filter(isLasting) }
}

function keepsImageTag({ path, before, after }: SpecChange): boolean {
  const [tag, newTag] = [before, after].map((image) => String(image).split('@')[0])
  return path.endsWith('.Image') && tag === newTag
}

/** Formats a plan: the changes of each object, then effects, notes and warnings. */
export function planText(
  { changes, effects, volumeNotes, warnings, unplaced }: DeployPlan,
  shipped?: ShippedPaths,
): string {
  const waiting = unplaced.flatMap(({ serviceName, nodes }) => [
    `! ${serviceName} fits on no node${nodes.length === 0 ? '' : ':'}`,
    ...nodes.map(({ hostname, reasons }) => `    ${hostname}: ${reasons.join('; ')}`),
  ])
  return [
    ...table(changeRows(changes, shipped)),
    ...effectLines(effects),
    ...volumeNotes.map((note) => `* ${note}`),
    ...warnings.map((text) => `! ${text}`),
    ...waiting,
  ].join('\n')
}

/** Formats what a change does to each service, with one sentence in each line. */
export function effectLines(effects: readonly ServiceEffect[]): readonly string[] {
  return effects.flatMap((effect) =>
    effectSentences(effect).map((text, at) => `${at === 0 ? '>' : ' '} ${text}`),
  )
}

/**
 * Returns table rows with four columns: a diff-style sign, the object's kind, its name, and the change. Each object
 * gets one row, or more if it has several changes.
 */
export function changeRows(
  changes: readonly PlannedChange[],
  shipped?: ShippedPaths,
): readonly (readonly string[])[] {
  return changes.flatMap(({ kind, name, action, changes: details, note }) => {
    // The user knows nothing of the secrets that carry files. The rows of their services name the files instead.
    if (kind === 'secret' && shipped?.has(withoutHash(name)) === true) return []
    const texts = changeTexts(details, shipped)
    const remark = note ?? (action === 'leave' ? 'not removed: use --prune' : [])
    const [first = '', ...more] = texts.concat(remark)
    return [[signs[action], kind, name, first], ...more.map((text) => ['', '', '', text])]
  })
}
