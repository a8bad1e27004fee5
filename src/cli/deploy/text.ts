// Formats a deployment plan: the diff that the swarm computes before `skep deploy` applies a stack.
import type { DeployPlan, PlannedChange, SpecChange } from '../../routes/schema/types.js'
import { changeTexts, withoutHash, type ShippedPaths } from '../change-text.js'
import { formatTable } from '../table.js'
import { usesLocalImage } from '../../model/images/local-images.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { listEffectSentences, isLasting, type ServiceEffect } from '../../model/stacks/effects.js'

const signs = { create: '+', update: '~', keep: '=', remove: '-', leave: '-' } as const

/** True if applying the plan would change anything. */
export function hasChanges({ changes }: DeployPlan): boolean {
  return changes.some(({ action }) => action !== 'keep' && action !== 'leave')
}

/**
 * Shortens a plan that is about to be applied. It omits what the following output shows anyway: the progress display
 * names each service, and the summary gives the deployed version and the measured downtime.
 */
export function shortenPlan(plan: DeployPlan, specs: readonly ServiceSpec[]): DeployPlan {
  const changes: DeployPlan['changes'][number][] = []
  for (const change of plan.changes) {
    const spec = specs.find(({ Name }) => Name === change.name)
    const isBuilt = usesLocalImage(spec?.Labels)
    const fields = change.changes
      .filter((field) => !(isBuilt && changesOnlyDigest(field)) || returnsToEarlierImage(field))
      .map((field) => (returnsToEarlierImage(field) ? field : withoutReleases(field)))

    const isRemoval = change.action === 'remove' || change.action === 'leave'
    const isWorthShowing = isRemoval || change.note !== undefined || changeTexts(fields).length > 0
    if (isWorthShowing) changes.push({ ...change, changes: fields })
  }
  return { ...plan, changes, effects: plan.effects.filter(isLasting) }
}

/** Only an image that was deployed before has a number. A user who deploys a stale checkout must see that. */
function returnsToEarlierImage({ afterRelease }: SpecChange): boolean {
  return afterRelease?.number !== undefined
}

function withoutReleases({ beforeRelease: _before, afterRelease: _after, ...field }: SpecChange): SpecChange {
  return field
}

function changesOnlyDigest({ path, before, after }: SpecChange): boolean {
  const [oldTag] = String(before).split('@')
  const [newTag] = String(after).split('@')
  return path.endsWith('.Image') && oldTag === newTag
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
    ...formatTable(changeRows(changes, shipped)),
    ...formatEffectLines(effects),
    ...volumeNotes.map((note) => `* ${note}`),
    ...warnings.map((text) => `! ${text}`),
    ...waiting,
  ].join('\n')
}

/** Formats what a change does to each service, with one sentence in each line. */
export function formatEffectLines(effects: readonly ServiceEffect[]): readonly string[] {
  return effects.flatMap((effect) =>
    listEffectSentences(effect).map((text, at) => `${at === 0 ? '>' : ' '} ${text}`),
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
  const rows: string[][] = []
  for (const { kind, name, action, changes: details, note } of changes) {
    // Hide the secrets that carry project files. The rows of their services name the files instead.
    if (kind === 'secret' && shipped?.has(withoutHash(name)) === true) continue

    const texts = [...changeTexts(details, shipped)]
    if (note !== undefined) texts.push(note)
    else if (action === 'leave') texts.push('not removed: use --prune')

    const [first = '', ...more] = texts
    rows.push([signs[action], kind, name, first])
    for (const text of more) rows.push(['', '', '', text])
  }
  return rows
}
