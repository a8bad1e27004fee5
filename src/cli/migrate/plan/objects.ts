import { defaultNodeExpiryMs, parseUnlockKey } from '../../../ca/index.js'
import { defaultDataPathPort, defaultSubnetSize } from '../../../model/cluster-defaults.js'
import { latestClusterVersion } from '../../../model/cluster-version.js'
import { statusAddress } from '../../../model/node-address.js'
import type { Cluster, Node, Tables } from '../../../model/objects.js'
import { canonical, NodeSpecSchema, SwarmSpecSchema } from '../../../model/spec/index.js'
import type { NewObject } from '../../../store/action.js'
import type { HiddenData } from '../docker-state/raft-data.js'
import type { Inventories } from '../protocol.js'
import type { ApiNode, SwarmObjects } from '../swarm-objects.js'
import { importNetworks } from './networks.js'
import { importService, importTasks, metaOf, revisionsFrom } from './services.js'

/** All that is known about Docker's swarm before a switch. */
export interface DockerSwarm {
  readonly objects: SwarmObjects
  readonly hidden: HiddenData
  readonly inventories: Inventories
}

/** The tables that an import fills. Objects refer only to those of earlier tables. */
export const importedTables = [
  'clusters',
  'nodes',
  'networks',
  'secrets',
  'configs',
  'services',
  'revisions',
  'tasks',
] as const

export type ImportedObjects = {
  readonly [K in (typeof importedTables)[number]]: readonly NewObject<Tables[K]>[]
}

/** Converts Docker's swarm to the objects of Skep's store. The swarm must have no obstacle. */
export function importObjects({ objects, hidden, inventories }: DockerSwarm, nowMs: number): ImportedObjects {
  const services = objects.services.map((service) => importService(service, hidden))
  return {
    clusters: [importCluster(objects, hidden, nowMs)],
    nodes: objects.nodes.map((node) => importNode(node, inventories)),
    networks: importNetworks(objects),
    secrets: objects.secrets.map((secret) => ({
      ...metaOf(secret),
      spec: { ...secret.Spec, Data: hidden.secrets.get(secret.ID) ?? '' },
    })),
    configs: objects.configs.map((config) => ({ ...metaOf(config), spec: config.Spec })),
    services,
    revisions: services.flatMap(revisionsFrom),
    tasks: importTasks(objects, services, inventories),
  }
}

function importCluster(
  { swarm, unlockKey }: SwarmObjects,
  { rootKeyPem, removedNodes }: HiddenData,
  nowMs: number,
): NewObject<Cluster> {
  return {
    ...metaOf(swarm),
    spec: canonical(SwarmSpecSchema, swarm.Spec),
    clusterVersion: latestClusterVersion,
    rootCa: {
      certPem: swarm.TLSInfo.TrustRoot,
      ...(rootKeyPem !== '' && { keyPem: rootKeyPem }),
      lastForcedRotation: swarm.Spec.CAConfig?.ForceRotate ?? 0,
    },
    joinTokens: { worker: swarm.JoinTokens.Worker, manager: swarm.JoinTokens.Manager },
    ...(unlockKey !== '' && { unlockKey: parseUnlockKey(unlockKey).toString('base64') }),
    defaultAddressPools: swarm.DefaultAddrPool ?? null,
    // Old swarms have zeros here.
    subnetSize: swarm.SubnetSize || defaultSubnetSize,
    dataPathPort: swarm.DataPathPort || defaultDataPathPort,
    blacklistedCertificates: Object.fromEntries(
      [...removedNodes].map(([id, expiryMs]) => [id, expiryMs ?? nowMs + defaultNodeExpiryMs]),
    ),
  }
}

/** A manager gets its address when it joins Raft. */
function importNode(node: ApiNode, inventories: Inventories): NewObject<Node> {
  const role = node.Spec.Role === 'manager' ? 'manager' : 'worker'
  const certificatePem = inventories.get(node.ID)?.certificatePem ?? ''
  return {
    ...metaOf(node),
    spec: canonical(NodeSpecSchema, node.Spec),
    role,
    description: node.Description,
    status: { state: 'unknown', message: 'the host has not switched to Skep yet', addr: addressOf(node) },
    certificate: { role, status: 'issued', certificatePem },
  }
}

/** Returns a node's IP address. Docker sometimes shows 0.0.0.0 as a manager's, so this prefers the advertised one. */
export const addressOf = ({ ManagerStatus, Status }: ApiNode): string =>
  statusAddress(ManagerStatus?.Addr, Status.Addr ?? '')
