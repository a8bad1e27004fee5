import type { ManagerPart } from '../../../manager/part.js'
import { admitSite, sitesWithSecret } from './admit-site.js'
import { canaryLoop } from './canary-loop.js'
import { certificateLoop } from './certificate-loop.js'
import { siteKeyPart } from './keys.js'
import { missingProtections, trustedNodes } from './open-sites.js'
import { outageLoop } from './outage-loop.js'
import {
  outageProblems,
  proxyProblems,
  sharedHostWarnings,
  siteProblems,
  siteStates,
  proxyWarnings,
} from './problems.js'
import { retirementLoop } from './retirement-loop.js'
import { siteCheck } from './site-check.js'
import { SiteFeed } from './site-feed.js'
import { listAccessRuleWarnings } from './access-rules.js'
import { readTraffic } from './traffic.js'

export const httpsOnManager: ManagerPart = {
  loops: ({ web, getCallee }) => [
    certificateLoop(web),
    retirementLoop(web),
    canaryLoop(getCallee),
    outageLoop(getCallee),
  ],
  admitService: admitSite,
  secretUsers: sitesWithSecret,
  updateWarnings: listAccessRuleWarnings,
  deploymentCheck: siteCheck,
  readTraffic,
  siteSource: (view, tryKey) => new SiteFeed(view, tryKey),
  findInSwarm: (facts) => ({
    problems: [...proxyProblems(facts.view), ...missingProtections(facts), ...trustedNodes(facts.view)],
  }),
  findInService(facts, service) {
    const { problems, warnings } = siteProblems(facts, service)
    return {
      problems: [...problems, ...outageProblems(service)],
      warnings: [
        ...warnings,
        ...proxyWarnings(facts.view, service),
        ...sharedHostWarnings(facts.view, service),
      ],
    }
  },
  siteStates,
  ...siteKeyPart,
}
