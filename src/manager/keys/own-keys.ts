import { normalizePem, parseCertificate } from '../../ca/index.js'
import { hasRetiredKey } from '../../model/networks/data-path.js'
import { getHostname, type Cluster, type Node, type User } from '../../model/objects.js'
import { argv, quoteCommand } from '../../model/text/shell.js'
import type { View } from '../../store/schema.js'
import { listDataPathNodes } from '../policy/encryption.js'
import { nodeArgument } from '../policy/node-argument.js'
import type { Remedy } from '../problems/problem.js'
import { renewalCommand } from '../problems/users.js'
import { sorted, type KeyFinder } from './key-state.js'

// The keys that Skep has generated itself, and that `skep keys rotate` can replace. Each `KeyFinder` describes one
// kind: which step replaces it, what that step still waits for, and what the user must do afterwards.

/** Says why Skep cannot replace the root by itself, and what to do instead. Undefined if it can. */
export function findRootObstacle({ rootCa, spec }: Cluster): string | undefined {
  const urls = (spec.CAConfig?.ExternalCAs ?? []).map(({ URL = '' }) => URL)
  if (urls.length > 0 || rootCa.keyPem === undefined)
    return `The external CA ${urls.join(', ')} accepts the certificate of a stolen manager. Move to a new root with 'docker swarm ca --rotate', make the CA refuse the old one, and then rotate the keys again.`
  if (parseCertificate(rootCa.certPem).maxPathLength === 0)
    return 'The root CA has the path length 0, so it cannot sign a successor. Move the services to a new swarm.'
  return undefined
}

/**
 * Lists the managers, including nodes that are being promoted or demoted. Omits a witness, which stores no cluster
 * state.
 */
export function listNodesWithState(view: View): readonly Node[] {
  return view.nodes
    .list()
    .filter(({ role, spec, witness }) => [role, spec.Role].includes('manager') && !witness)
}

export const rootCa: KeyFinder = ({ view, cluster }) => {
  const obstacle = findRootObstacle(cluster)
  if (obstacle !== undefined) return { remedies: [{ text: obstacle }] }
  const { certPem, rotation } = cluster.rootCa
  if (rotation === undefined && certPem === cluster.keyRotation?.oldRootPem)
    return { step: 'root', waitsFor: ["its rotation was cancelled: run 'skep keys rotate --restart'"] }
  const wanted = normalizePem(rotation?.certPem ?? certPem)
  const behind = view.nodes
    .list()
    .filter(({ description }) => normalizePem(description?.TLSInfo?.TrustRoot ?? '') !== wanted)
  if (behind.length === 0) return { step: 'root', waitsFor: [] }
  const down = behind.filter(({ status }) => status.state === 'down')
  if (down.length > 0) return { step: 'root', waitsFor: down.map((node) => describeDownNode(view, node)) }
  const hostnames = sorted(behind.map(getHostname)).join(', ')
  return { step: 'root', waitsFor: [`${hostnames} must switch to the new root`] }
}

function describeDownNode(view: View, node: Node): string {
  const name = nodeArgument(view, node)
  const demote = node.spec.Role === 'manager' && !node.witness ? 'demote it and ' : ''
  return `node ${name} is down: start it, or ${demote}run ${quoteCommand(argv('docker node rm --force', name))}`
}

export const joinTokens: KeyFinder = () => ({
  step: 'root',
  remedies: [{ text: 'Remove each node that you have not added yourself.', command: argv('docker node ls') }],
})

export const wireGuardKeys: KeyFinder = ({ view }) => {
  const nodes = listDataPathNodes(view).filter(({ dataPath }) => dataPath?.publicKey !== undefined)
  if (nodes.length === 0) return undefined
  const behind = sorted(nodes.filter(hasRetiredKey).map(getHostname))
  return { step: 'root', waitsFor: behind.length === 0 ? [] : [`${behind.join(', ')} must create a new key`] }
}

export const unlockKey: KeyFinder = ({ cluster }) => {
  if (cluster.unlockKey === undefined) return undefined
  const text = 'Store the new unlock key. A manager cannot restart without it.'
  return { step: 'swarm', remedies: [{ text, command: argv('docker swarm unlock-key') }] }
}

export const dataKeys: KeyFinder = ({ view }) => ({
  step: 'managers',
  names: sorted(listNodesWithState(view).map(getHostname)),
})

export const usersCa: KeyFinder = ({ view, cluster: { accessCa, keyRotation } }) => {
  if (accessCa === undefined) return undefined
  const users = view.users.list()
  const renewal = (user: User): Remedy => ({
    text: `If you know the user ${user.id}, give it a new credential.`,
    command: renewalCommand(user),
  })
  const expiredByRotation = users.filter(({ expiresAtMs }) => expiresAtMs === keyRotation?.usersEndedAtMs)
  return { step: 'swarm', names: sorted(users.map(({ id }) => id)), remedies: expiredByRotation.map(renewal) }
}
