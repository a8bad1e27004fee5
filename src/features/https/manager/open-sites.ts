// Finds ways in which a client could bypass a site's password or allow list, and reports them in `skep status`.
import { nodeArgument } from '../../../manager/policy/node-argument.js'
import { problemId, type Remedy, type Problem, type ProblemFacts } from '../../../manager/problems/problem.js'
import { getHostname, type Node } from '../../../model/objects.js'
import type { View } from '../../../store/schema.js'
import { hashAccessRules } from './proxy-state.js'
import { trustRemedy, findTrustFaults } from './site-clients.js'
import { listAccessRules } from '../../../model/services/sites.js'
import { listServingProxies } from './access-rules.js'

const ruleNames = { allow: 'allow list', auth: 'passwords' }

/** Finds the nodes whose proxy may still serve a site without its current protection. */
export function findMissingProtections({
  view: own,
  wholeView: view = own,
}: Pick<ProblemFacts, 'view' | 'wholeView'>): readonly Problem[] {
  const proxies = listServingProxies(view)
  return own.services.by('http', 'site').flatMap((service) => {
    const { Name: name, Labels } = service.spec
    const wanted = [...hashAccessRules(view, service)].filter(([rule]) =>
      listAccessRules(Labels).includes(rule),
    )
    return wanted.flatMap(([rule, hash]) => {
      const nodes = new Set(proxies.flatMap(({ node, loaded }) => (loaded.has(hash) ? [] : node)))
      return [...nodes].map((node): Problem => ({
        id: problemId('protection', service.id, node.id, hash),
        // A deployment waits until a `not-listening` problem ends. It must not wait for a node that is down.
        kind: node.status.state === 'down' ? 'site' : 'not-listening',
        text: `the proxy on ${getHostname(node)} may still serve ${name} without its current ${ruleNames[rule]}`,
        remedies: suggestRemedies(view, node),
        services: [name],
      }))
    })
  })
}

function suggestRemedies(view: View, node: Node): readonly Remedy[] {
  if (node.status.state === 'ready')
    return [{ text: 'Wait until the proxy has loaded its routes, or has stopped.' }]
  const host = nodeArgument(view, node)
  return [
    { text: `Start skepd on ${host}, and let it reach the managers.` },
    { text: `Or turn ${host} off. Skep cannot tell that from a lost link.` },
  ]
}

/**
 * Finds the nodes whose address lies in a subnet from which a proxy trusts `X-Forwarded-For` or the PROXY protocol. Any
 * container on such a node could pose as an allowed client.
 */
export function findTrustedNodes(view: View): readonly Problem[] {
  return view.services.by('http', 'proxy').flatMap(({ id, spec }) =>
    findTrustFaults(view, spec).map((fault) => ({
      id: problemId('trust', id, fault),
      kind: 'site',
      text: `${spec.Name}: ${fault}`,
      remedies: [{ text: `${trustRemedy}.` }],
      services: [spec.Name],
    })),
  )
}
