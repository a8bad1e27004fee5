import { parseCertificate, type Certificate, type NodeIdentity, type NodeRole } from '../../ca/index.js'
import type { Node } from '../../model/objects.js'
import type { Commit, View } from '../../store/store.js'

/**
 * Returns a node's effective role. The role in its certificate is checked against the store, because a certificate
 * stays valid after the node is demoted or removed.
 * @param shown the certificate that the node presented. Pass it if the store may be behind, so that a node that has
 * just joined or been promoted is still recognized.
 * @returns undefined if the node was removed or is unknown.
 */
export function getCurrentRole(
  { clusters, nodes }: Pick<View, 'clusters' | 'nodes'>,
  { nodeId, role }: NodeIdentity,
  shown?: { readonly certificate: Certificate; readonly nowMs: number },
): NodeRole | undefined {
  if (clusters.list().some(({ blacklistedCertificates }) => Object.hasOwn(blacklistedCertificates, nodeId)))
    return undefined
  const node = nodes.get(nodeId)
  if (node === undefined) {
    // Reject an unknown node if its certificate has expired: it may have been removed, and since dropped from the
    // blacklist.
    return shown === undefined || shown.certificate.notAfterMs < shown.nowMs ? undefined : role
  }
  if (node.witness === true) return 'witness'
  if (role !== 'manager' || node.role === 'manager') return role
  return shown !== undefined && isNewer(shown.certificate, node) ? 'manager' : 'worker'
}

/**
 * Whether a certificate is newer than the one stored for the node. A different certificate with the same start time
 * counts as newer, because external CAs may round timestamps.
 */
function isNewer({ notBeforeMs, der }: Certificate, { certificate }: Node): boolean {
  if (certificate?.certificatePem === undefined) return false
  const known = parseCertificate(certificate.certificatePem)
  return known.notBeforeMs <= notBeforeMs && !known.der.equals(der)
}

/**
 * Returns the IDs of the nodes that a commit removed or whose role it changed. Omits new nodes, which have no
 * connections to recheck.
 */
export function findNodesWithNewRoles({ changes }: Commit): ReadonlySet<string> {
  const nodeIds = new Set<string>()
  for (const { table, id, before, after } of changes) {
    if (table === 'nodes' && before !== undefined && before.role !== after?.role) nodeIds.add(id)
    if (table !== 'clusters') continue
    for (const nodeId of Object.keys(after?.blacklistedCertificates ?? {})) {
      if (!Object.hasOwn(before?.blacklistedCertificates ?? {}, nodeId)) nodeIds.add(nodeId)
    }
  }
  return nodeIds
}
