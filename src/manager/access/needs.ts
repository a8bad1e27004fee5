// Works out which grants `skep user add` should offer when an existing stack gets a deployer (a user who may change
// only that stack). A grant, such as `port=443`, lets the stack use something outside it.

import { listGrantsOfKind, parseMountGrant } from '../../model/access/access.js'
import { listLiveReleases } from '../../model/services/releases.js'
import type { View } from '../../store/store.js'
import {
  listGrants,
  findViolations,
  findStoredViolations,
  locateViolation,
} from '../deployer-rules/admission.js'

/** The host paths that Skep offers to grant. Only an administrator can know what other paths contain on each node. */
const harmlessPath = /^\/(etc\/(localtime|timezone|ssl\/certs)|usr\/share\/zoneinfo)(\/|$)/

const isOffered = (grant: string) =>
  listGrantsOfKind([grant], 'mount').every((mount) => harmlessPath.test(parseMountGrant(mount).path))

/**
 * Returns the grants that a deployer needs to manage an existing stack. Also returns the `obstacles`: settings that
 * those grants do not cover, so that only an administrator can change the affected services.
 */
export function stackNeeds(view: View, stack: string) {
  const judge = (assumed: readonly string[]) => {
    const scope = { view, stack, assumed }
    return [
      ...view.networks
        .by('stack', stack)
        .flatMap(({ spec }) => findViolations(scope, 'network', spec, false)),
      ...view.services
        .by('stack', stack)
        .flatMap(listLiveReleases)
        .flatMap(({ spec }) => findStoredViolations(scope, spec)),
    ]
  }
  // Repeat until no grant is added, because assuming one grant can expose further violations.
  for (let grants: readonly string[] = []; ;) {
    const violations = judge(grants)
    const more = listGrants(violations).filter((grant) => isOffered(grant) && !grants.includes(grant))
    if (more.length === 0) {
      const obstacles = violations.map((violation) => {
        const text = `${locateViolation(violation)}: ${violation.reason}`
        return violation.grant === undefined ? text : `${text}. ${violation.remedy}`
      })
      return { stackName: stack, grants: grants.toSorted(), obstacles }
    }
    grants = [...grants, ...more]
  }
}
