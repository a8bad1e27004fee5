// Only a single replica's anonymous volumes are data, so a second replica would end the protection of a database in one.
import { wrongState } from '../../model/errors.js'
import type { Service } from '../../model/objects.js'
import { hasAtMostOneReplica } from '../../model/services/service-mode.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { quoteCommand } from '../../model/text/shell.js'
import { isDeclaredScratch } from '../../model/volumes/mount-kinds.js'
import { findMountAt } from '../../model/volumes/service-data.js'
import type { View } from '../../store/schema.js'
import { listRevisions } from '../releases/revisions.js'
import { listDatabaseVolumes } from './anonymous-databases.js'
import { findLastOwner, isNeeded } from './anonymous.js'
import { mountByNameCommand } from './waits.js'

/**
 * Refuses a second replica for a service that has written a database to an anonymous volume.
 * @throws {SwarmError} FailedPrecondition.
 */
export function checkDatabaseCanScale(view: View, service: Service, next: ServiceSpec): void {
  if (hasAtMostOneReplica(next) || !hasAtMostOneReplica(service.spec)) return
  // A cluster that was scaled down may return to its size.
  if (listRevisions(view, service.id).some(({ spec }) => !hasAtMostOneReplica(spec))) return
  const owner = findLastOwner(view.tasks.by('service', service.id))
  if (owner === undefined) return
  const volume = listDatabaseVolumes(view, service, owner).find(
    ({ name, target }) =>
      isNeeded(owner, name) && !isDeclaredScratch(next, target) && findMountAt(next, target)?.Source !== name,
  )
  if (volume === undefined) return
  const { Name } = service.spec
  throw wrongState(
    `${Name} has its database in an anonymous volume, which Skep keeps only for a single replica. To keep it, first run ${quoteCommand(mountByNameCommand(Name, volume))}. If it may start empty, add the label skep.scratch=${volume.target}`,
  )
}
