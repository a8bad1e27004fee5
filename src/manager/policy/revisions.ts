import type { Revision, RevisionCause, Service } from '../../model/objects.js'
import type { Tx, View } from '../../store/store.js'

/** How many previous specs are kept per service. */
export const revisionLimit = 10

/** Returns the previous specs of a service, oldest first. */
export function revisionsOf(view: Pick<View, 'revisions'>, serviceId: string): readonly Revision[] {
  return view.revisions.by('service', serviceId).toSorted((a, b) => a.number - b.number)
}

/** Returns the revision number of the service's current spec, and when it took effect (Unix ms). */
export function currentRevision(
  view: Pick<View, 'revisions'>,
  service: Service,
): Pick<Revision, 'number' | 'setAtMs'> {
  const last = revisionsOf(view, service.id).at(-1)
  if (last === undefined) return { number: 1, setAtMs: service.createdAtMs }
  return { number: last.number + 1, setAtMs: last.createdAtMs }
}

/**
 * Saves the service's current spec as a revision. Call it in the transaction that replaces the spec. Deletes the oldest
 * revisions beyond `revisionLimit`.
 */
export function keepRevision(tx: Tx, service: Service, replacedBy: RevisionCause): void {
  const { id: serviceId, spec, specVersion } = service
  const { number, setAtMs } = currentRevision(tx, service)
  const kept = revisionsOf(tx, serviceId)
  for (const { id } of kept.slice(0, Math.max(0, kept.length + 1 - revisionLimit))) tx.remove('revisions', id)
  tx.create('revisions', {
    id: `${serviceId}.${number}`,
    serviceId,
    number,
    spec,
    specVersion,
    setAtMs,
    replacedBy,
  })
}

/** Deletes all revisions of a service. */
export function removeRevisions(tx: Tx, serviceId: string): void {
  for (const { id } of revisionsOf(tx, serviceId)) tx.remove('revisions', id)
}
