import { head, readIdCommand, ids, tlsInfo, readVersionCommand, type Examples } from './example.js'

/** The example sends a full spec, because an update replaces the spec instead of merging into it. */
const spec = {
  Name: 'default',
  Labels: { site: 'berlin' },
  Orchestration: { TaskHistoryRetentionLimit: 3 },
  Raft: {
    SnapshotInterval: 10_000,
    KeepOldSnapshots: 0,
    LogEntriesForSlowFollowers: 500,
    ElectionTick: 10,
    HeartbeatTick: 1,
  },
  Dispatcher: { HeartbeatPeriod: 5_000_000_000 },
  CAConfig: { NodeCertExpiry: 7_776_000_000_000_000 },
  TaskDefaults: {},
  EncryptionConfig: { AutoLockManagers: false },
}

const swarm = {
  ...head(ids.swarm, 7, '09:30:00.427', '09:30:01.03'),
  Spec: spec,
  TLSInfo: tlsInfo,
  RootRotationInProgress: false,
  DefaultAddrPool: ['10.20.0.0/16'],
  SubnetSize: 24,
  DataPathPort: 4789,
}

const unlockKey = 'SWMKEY-1-7ol7WBUpAjzyqLRBYzBAzHC4wRvCK2tR0mJJ2VUXNXA'
const joinToken = 'SWMTKN-1-59pbz1xhpdcjrkgpoylgp88nx7drggwmwf7sb1igfmsqz2quqn-bxs43lnowircd1ek1fo7jssmr'

/** The `Swarm` section of the `GET /info` response. */
export const swarmOfInfo = {
  NodeID: ids.node,
  NodeAddr: '192.0.2.10',
  LocalNodeState: 'active',
  ControlAvailable: true,
  Error: '',
  RemoteManagers: [{ NodeID: ids.node, Addr: '192.0.2.10:2377' }],
  Nodes: 1,
  Managers: 1,
  Cluster: swarm,
}

const node = {
  ...head(ids.node, 6, '09:30:00.427', '09:30:00.729'),
  Spec: { Labels: {}, Role: 'manager', Availability: 'active' },
  Description: {
    Hostname: 'node-1',
    Platform: { Architecture: 'x86_64', OS: 'linux' },
    Resources: { NanoCPUs: 2_000_000_000, MemoryBytes: 8_589_934_592 },
    Engine: {
      EngineVersion: '29.1.3',
      Plugins: [
        { Type: 'Log', Name: 'json-file' },
        { Type: 'Network', Name: 'bridge' },
        { Type: 'Network', Name: 'overlay' },
        { Type: 'Volume', Name: 'local' },
      ],
    },
    TLSInfo: tlsInfo,
  },
  Status: { State: 'ready', Addr: '192.0.2.10' },
  ManagerStatus: { Leader: true, Reachability: 'reachable', Addr: '192.0.2.10:2377' },
}

const reads = { id: readIdCommand('/nodes') }

export const swarmExamples: Examples = {
  SwarmInit: {
    body: { ListenAddr: '0.0.0.0:2377', DefaultAddrPool: ['10.20.0.0/16'], SubnetSize: 24 },
    response: ids.node,
  },
  SwarmInspect: {
    response: {
      ...swarm,
      JoinTokens: {
        Worker: joinToken,
        Manager: joinToken.replace(/[^-]+$/, '90qomqeh3gnln5sik2kgx7hzv'),
      },
    },
  },
  SwarmUpdate: {
    query: { version: 7, rotateWorkerToken: true },
    reads: { version: readVersionCommand('/swarm') },
    body: spec,
  },
  SwarmUnlockkey: { response: { UnlockKey: unlockKey } },
  SwarmUnlock: { reads: { UnlockKey: 'cat backup.key' }, body: { UnlockKey: unlockKey } },
  SwarmJoin: {
    body: { ListenAddr: '0.0.0.0:2377', RemoteAddrs: ['192.0.2.10:2377'], JoinToken: joinToken },
  },
  SwarmLeave: { query: { force: true } },
  NodeList: { query: { filters: '{"role":["manager"]}' }, response: [node] },
  NodeInspect: { id: ids.node, reads, response: node },
  NodeUpdate: {
    id: ids.node,
    query: { version: 6 },
    reads: { ...reads, version: readVersionCommand('/nodes/$id') },
    body: { Role: 'manager', Availability: 'active', Labels: { zone: 'eu' } },
  },
  NodeDelete: { id: 'node-2' },
}
