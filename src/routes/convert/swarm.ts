import type { Cluster } from '../../model/objects.js'
import { canonicalize, SwarmSpecSchema } from '../../model/spec/index.js'
import { zeroTime } from '../../model/text/time.js'
import type { ManagerBackend } from '../backend.js'
import { toMetaFields } from './meta.js'

/** The manager's properties that appear in the swarm's API response. */
export type SwarmFacts = Pick<ManagerBackend, 'tlsInfo' | 'rootRotationInProgress'>

/** The cluster as `GET /info` shows it, without the join tokens. Shape: moby api/types/swarm/swarm.go. */
export function toClusterInfo(cluster: Cluster, { tlsInfo, rootRotationInProgress }: SwarmFacts) {
  const pools = cluster.defaultAddressPools
  return {
    ...toMetaFields(cluster),
    Spec: canonicalize(SwarmSpecSchema, cluster.spec),
    TLSInfo: tlsInfo,
    RootRotationInProgress: rootRotationInProgress,
    DefaultAddrPool: pools === null || pools.length === 0 ? null : pools,
    SubnetSize: cluster.subnetSize,
    DataPathPort: cluster.dataPathPort,
  }
}

/** The cluster as `GET /swarm` shows it. */
export function toSwarm(cluster: Cluster, facts: SwarmFacts) {
  const { worker, manager } = cluster.joinTokens
  return { ...toClusterInfo(cluster, facts), JoinTokens: { Worker: worker, Manager: manager } }
}

/** The placeholder that a manager's `GET /info` shows while the cluster's state is unavailable. */
export const unknownCluster = {
  ID: '',
  Version: {},
  CreatedAt: zeroTime,
  UpdatedAt: zeroTime,
  Spec: {
    Labels: null,
    Orchestration: {},
    Raft: { ElectionTick: 0, HeartbeatTick: 0 },
    Dispatcher: {},
    CAConfig: {},
    TaskDefaults: {},
    EncryptionConfig: { AutoLockManagers: false },
  },
  TLSInfo: {},
  RootRotationInProgress: false,
  DefaultAddrPool: null,
  SubnetSize: 0,
  DataPathPort: 0,
}
