import { SwarmError } from '../model/errors.js'
import type { Certificate } from './certificate.js'
import type { NodeIdentity, NodeRole } from '../model/nodes/node-identity.js'

/**
 * A node's certificate states its identity: the node ID as CN, the cluster ID as O, and the role as OU. Besides
 * Docker's two roles there is the witness, which only votes in Raft and has neither manager nor worker permissions.
 */
export type { NodeIdentity, NodeRole }

/** The OU of a manager's certificate. Nodes also use it as the TLS server name when they call a manager. */
export const managerOu = 'swarm-manager'
/** The root CA's common name. A joining node also uses it as the TLS server name. */
export const caName = 'swarm-ca'

const units: Readonly<Record<NodeRole, string>> = {
  manager: managerOu,
  worker: 'swarm-worker',
  witness: 'swarm-witness',
}

export function organizationalUnit(role: NodeRole): string {
  return units[role]
}

/** The DNS names in a node's certificate: its role and its ID. Managers also get the name of the CA. */
export function listDnsNames({ nodeId, role }: Pick<NodeIdentity, 'nodeId' | 'role'>): readonly string[] {
  const unit = organizationalUnit(role)
  return role === 'manager' ? [unit, nodeId, caName] : [unit, nodeId]
}

/**
 * Reads the identity from a node certificate. Does not check trust: verify the chain first.
 * @throws {SwarmError} Unauthenticated if a field is missing or the role is unknown.
 */
export function certificateIdentity(certificate: Certificate): NodeIdentity {
  const { commonName: nodeId, organization: clusterId, organizationalUnit: unit } = certificate.subject
  const role = (['manager', 'worker', 'witness'] as const).find((known) => units[known] === unit)
  if (!nodeId || !clusterId || role === undefined) {
    throw new SwarmError('Unauthenticated', 'the certificate names no node, role and cluster')
  }
  return { nodeId, role, clusterId }
}
