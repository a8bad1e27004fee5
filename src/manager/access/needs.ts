import { grantsOfKind, parseMountGrant } from '../../model/access/access.js'
import { liveReleases } from '../../model/services/releases.js'
import type { View } from '../../store/store.js'
import { listGrants, objectionsTo, objectionsToStored, locateObjection } from '../deployer-rules/admission.js'

/** Only an administrator can know what any other path holds on each node, so it must grant that by name. */
const harmlessPath = /^\/(etc\/(localtime|timezone|ssl\/certs)|usr\/share\/zoneinfo)(\/|$)/

const isOffered = (grant: string) =>
  grantsOfKind([grant], 'mount').every((mount) => harmlessPath.test(parseMountGrant(mount).path))

/**
 * Returns the grants that a deployer needs to manage an existing stack, and the settings that still leave a service to
 * administrators.
 */
export function stackNeeds(view: View, stack: string) {
  const judge = (assumed: readonly string[]) => {
    const scope = { view, stack, assumed }
    return [
      ...view.networks.by('stack', stack).flatMap(({ spec }) => objectionsTo(scope, 'network', spec, false)),
      ...view.services
        .by('stack', stack)
        .flatMap(liveReleases)
        .flatMap(({ spec }) => objectionsToStored(scope, spec)),
    ]
  }
  // Repeat until no grant is added, because assuming one grant can expose further objections.
  for (let grants: readonly string[] = []; ;) {
    const objections = judge(grants)
    const more = listGrants(objections).filter((grant) => isOffered(grant) && !grants.includes(grant))
    if (more.length === 0) {
      const obstacles = objections.map((objection) => {
        const text = `${locateObjection(objection)}: ${objection.reason}`
        return objection.grant === undefined ? text : `${text}. ${objection.remedy}`
      })
      return { stackName: stack, grants: grants.toSorted(), obstacles }
    }
    grants = [...grants, ...more]
  }
}
