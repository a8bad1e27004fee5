import { at, ids, type Examples } from './example.js'
import { aTask, buildStoredSpec } from './services.js'

const ofService = { serviceId: ids.service, serviceName: 'web' }
const webReplica = { taskId: ids.task, taskName: 'web.1', serviceName: 'web', hostname: 'node-1' }

const shopLabels = { 'com.docker.stack.namespace': 'shop' }
const shop = {
  networks: [{ Name: 'shop_default', Driver: 'overlay', Labels: shopLabels }],
  services: [
    {
      Name: 'shop_cache',
      Labels: shopLabels,
      TaskTemplate: {
        ContainerSpec: { Image: 'redis:7-alpine', Labels: shopLabels },
        Networks: [{ Target: 'shop_default', Aliases: ['cache'] }],
      },
    },
  ],
}
const shopModel = { services: { cache: { image: 'redis:7-alpine' } } }
const shopChanges = [
  { kind: 'network', name: 'shop_default', action: 'create', changes: [] },
  { kind: 'service', name: 'shop_cache', action: 'create', changes: [] },
]
const shopPlan = {
  basis: '2b0f4a1f7d0c4f0e8d9a6a3c5e7b1d2f4a6c8e0b2d4f6a8c0e2b4d6f8a0c2e4b',
  changes: shopChanges,
  effects: [],
  volumeNotes: [],
  unplaced: [],
  warnings: [],
}
const progress = (outcome: string, state: string, running: number, desired: number) => ({
  outcome,
  services: [
    { serviceId: ids.service, serviceName: 'shop_cache', revision: 1, state, reason: '', running, desired },
  ],
  problems: [],
  warnings: [],
})
const converged = progress('converged', 'converged', 1, 1)
const stopped = progress('converged', 'stopped', 0, 0)
const starting = progress('running', 'pending', 0, 1)
const deploymentId = 'shop.1.k3v9q1xw7m2c'
const shopRelease = { stackName: 'shop', deploymentId, message: 'Add a cache' }
const verdict = {
  deploymentId,
  number: 1,
  status: 'converged',
  startedAt: at('09:30:12.01'),
  endedAt: at('09:30:18.4'),
}
const storedDeployment = { ...shopRelease, ...verdict, pruned: [] }
const shopDeployment = { ...storedDeployment, services: converged.services }
const historyEntry = {
  ...verdict,
  kind: 'deployment',
  current: true,
  setAt: at('09:30:12.01'),
  author: 'alice@laptop',
  changes: [{ kind: 'service', name: 'shop_cache', action: 'create', changes: [] }],
}
const rollback = { from: 'shop.2.p7d2m9x4c1v8', to: deploymentId }
const deployed = { ...shopDeployment, changes: shopChanges, warnings: [] }
const shopSummary = { ...shopRelease, state: 'converged', serviceNames: ['shop_cache'] }

const node1 = { nodeId: ids.node, hostname: 'node-1' }
const webUsage = {
  nanoCpus: { used: 120_000_000, reserved: 0 },
  memoryBytes: { used: 54_525_952, reserved: 0 },
}
const unusedVolume = {
  name: 'old_data',
  ...node1,
  driver: 'local',
  users: [],
  removedUsers: [],
  containers: [],
  recorded: false,
  status: '',
}

export const aMove = {
  id: 'k3v9q1xw7m2c5t8h0b4n6r1yd',
  volumes: ['db_data'],
  from: node1,
  to: { nodeId: 'p7d2m9x4c1v8b5n3q6w0t2hzk', hostname: 'node-2' },
  state: 'copying',
  totalBytes: 2_147_483_648,
  copiedBytes: 805_306_368,
  error: '',
  setAsideVolumes: [],
  waiting: ['db.1'],
}

export const aManifest = {
  format: 'skep-backup',
  version: 1,
  createdAt: at('09:30:12.56'),
  clusterId: ids.swarm,
  ...node1,
  lockedBy: 'backupKey',
}

const emptyCopy = { from: 'shop', empty: true, expires: '1h' }

export const skepExamples: Examples = {
  StackPlan: {
    id: 'shop',
    body: shopModel,
    response: shopPlan,
  },
  StackDeploy: {
    id: 'shop',
    query: { author: 'alice@laptop', message: 'Add a cache', wait: true },
    body: shopModel,
    response: deployed,
  },
  StackSpecsPlan: { id: 'shop', body: shop, response: shopPlan },
  StackSpecsDeploy: {
    id: 'shop',
    query: { message: 'Add a cache', wait: true },
    body: shop,
    response: deployed,
  },
  DeploymentInspect: { id: deploymentId, query: { wait: true }, response: shopDeployment },
  DeploymentWatch: { id: deploymentId, response: shopDeployment },
  DeploymentProgressWatch: {
    id: deploymentId,
    response: { ...storedDeployment, stack: { ...converged, incidents: [] } },
  },
  StackRollbackPlan: { id: 'shop', query: rollback, response: shopPlan },
  StackRollback: {
    id: 'shop',
    query: { ...rollback, wait: true },
    response: deployed,
  },
  StackList: { response: { stacks: [shopSummary] } },
  StackInspect: { id: 'shop', response: { ...shopSummary, ...converged } },
  StackStop: {
    id: 'shop',
    query: { wait: true },
    response: { ...shopSummary, ...stopped, state: 'stopped' },
  },
  StackStart: { id: 'shop', response: { ...shopSummary, ...starting, state: 'pending' } },
  StackRestart: { id: 'shop', response: { ...shopSummary, ...starting, state: 'pending' } },
  StackStopPlan: { id: 'shop' },
  StackStartPlan: { id: 'shop' },
  StackRestartPlan: { id: 'shop' },
  StackCopyCreatePlan: { id: 'preview', body: emptyCopy, response: { totalBytes: 0, warnings: [] } },
  StackCopyCreate: { id: 'preview', body: emptyCopy, response: { totalBytes: 0, warnings: [] } },
  StackCopyInspect: {
    id: 'preview',
    query: { wait: true },
    response: {
      from: 'shop',
      isSealed: true,
      state: 'ready',
      totalBytes: 0,
      copiedBytes: 0,
      expiresAt: at('10:30:12'),
    },
  },
  StackDeletePlan: { id: 'shop', query: { volumes: true } },
  StackDelete: {
    id: 'shop',
    query: { volumes: true },
    response: {
      changes: shopChanges.map((change) => ({ ...change, action: 'remove' })),
      volumes: [],
      warnings: [],
    },
  },
  ServiceProgress: { id: 'shop_cache', response: converged },
  ServiceStop: { id: 'shop_cache', query: { wait: true }, response: stopped },
  ServiceStart: { id: 'shop_cache', response: starting },
  ServiceRestart: { id: 'shop_cache', response: starting },
  ServiceStopPlan: { id: 'shop_cache' },
  ServiceStartPlan: { id: 'shop_cache' },
  ServiceRestartPlan: { id: 'shop_cache' },
  ServiceDataList: {
    response: {
      services: [
        {
          spec: { Name: 'shop_db' },
          isRemoved: false,
          data: [{ type: 'volume', source: 'shop_data', target: '/data', nodes: [node1] }],
        },
      ],
    },
  },
  PathFind: { query: { paths: ['/mnt/media'] }, response: { nodes: [{ ...node1, paths: ['/mnt/media'] }] } },
  StackLogs: { id: 'shop', query: { stdout: true, stderr: true, tail: '20' }, output: '-' },
  StackModel: { id: 'shop', response: { deploymentId, model: shopModel } },
  StackHistory: { id: 'shop', response: { stackName: 'shop', deployments: [historyEntry] } },
  StackSpecsHistory: {
    id: 'shop',
    response: {
      stackName: 'shop',
      deployments: [
        {
          ...historyEntry,
          stack: { ...shop, configs: [], secrets: [], dependencies: [], composeServices: [] },
        },
      ],
    },
  },
  SwarmStatus: {
    query: { name: 'web' },
    response: {
      converged: true,
      summary: '1 of 1 services healthy',
      problems: [],
      acknowledged: [],
      warnings: [],
      versions: {
        clusterVersion: 3,
        builds: [{ release: '0.2.0', clusterVersion: 3, hostnames: ['node-1'] }],
      },
      encryption: 'on',
      tunnel: { port: 7946, isChanging: false },
      hasLeader: true,
      managers: { total: 1, reachable: 1, spare: 0 },
      downNodes: [],
      disconnectedNodes: [],
      services: [
        {
          ...ofService,
          revision: 1,
          state: 'converged',
          reason: '',
          running: 3,
          desired: 3,
          stage: 'watched',
          outcome: 'converged',
        },
      ],
    },
  },
  SwarmWatch: {
    query: { timeoutSeconds: 1 },
    response: { version: 214, listAgain: true, changes: [] },
  },
  ImageStore: { query: { image: 'nginx:alpine' }, response: { storedBytes: 20_971_520 } },
  PathCompare: {
    query: { path: '/srv/shop/data', identity: '5f0c3f4e-8a52-4f0b-9d57-0c1d2b7a6e41:2049:131075' },
    response: { ...node1, same: false },
  },
  LogSearch: {
    query: { services: ['web'], text: 'error', order: 'newest', limit: 100 },
    response: { logs: [webReplica] },
  },
  CrashList: {
    query: { name: 'web' },
    response: {
      crashes: [
        {
          serviceId: ids.service,
          ...webReplica,
          endedAt: at('03:00:12'),
          exitCode: 1,
          error: 'task: non-zero exit (1)',
          lastLines: ['host not found in upstream "api"'],
          count: 7,
          latestAt: at('03:04:40'),
        },
      ],
    },
  },
  Usage: {
    query: { name: 'web' },
    response: {
      nodes: [
        {
          ...node1,
          nanoCpus: { used: 410_000_000, reserved: 0, limit: 4_000_000_000 },
          memoryBytes: { used: 1_288_490_188, reserved: 0, limit: 8_589_934_592 },
          disk: { freeBytes: 85_899_345_920, totalBytes: 107_374_182_400 },
        },
      ],
      services: [{ ...ofService, tasks: 1, ...webUsage }],
      tasks: [{ taskId: ids.task, taskName: 'web.1', serviceId: ids.service, ...node1, ...webUsage }],
      history: {
        stepSeconds: 15,
        nanoCpus: [90_000_000, 120_000_000],
        memoryBytes: [52_428_800, 54_525_952],
      },
      warnings: [],
    },
  },
  UsageHistory: {
    query: { name: 'web' },
    response: {
      start: '2027-01-31T03:00:00Z',
      stepSeconds: 300,
      nanoCpus: [90_000_000, 120_000_000],
      memoryBytes: [52_428_800, 54_525_952],
      diskBytes: [],
      requests: [],
      errors: [],
      services: [
        { ...ofService, peakNanoCpus: 120_000_000, peakMemoryBytes: 54_525_952, requests: 0, errors: 0 },
      ],
      marks: [
        {
          kind: 'deployment',
          at: '2027-01-31T03:02:11Z',
          ongoing: false,
          count: 1,
          text: 'web was updated to revision 2',
          ...ofService,
        },
      ],
      warnings: [],
    },
  },
  Prune: {},
  PrunePlan: {
    response: {
      nodes: [
        {
          ...node1,
          images: ['docker.io/library/nginx:1.26'],
          builds: [],
          storedBytes: 0,
          containers: 0,
          freedBytes: 47_185_920,
        },
      ],
      errors: [],
    },
  },
  Doctor: {
    response: {
      nodes: [
        {
          ...node1,
          findings: [
            {
              check: 'engine',
              result: 'ok',
              measured: 'Docker 28.2.2 at unix:///var/run/docker.sock',
              fix: '',
            },
            {
              check: 'disk space',
              result: 'warn',
              measured: '812 MB free in /var/lib/skep',
              fix: "Enlarge the disk, or delete the build cache: `docker builder prune -f`. In a swarm, remove old images with 'skep prune'",
            },
          ],
        },
      ],
    },
  },
  DashboardProbe: { response: { isServed: false, reason: 'no proxy is running' } },
  ServiceProbe: {
    id: 'shop',
    query: { url: 'https://shop.example.org' },
    response: { reached: false, reason: 'the proxy on node-1 answers with 502' },
  },
  Traffic: {
    query: { name: 'shop' },
    response: {
      sites: [{ serviceId: ofService.serviceId, requests: [], errors: [], deployedAt: [at('09:30:07.08')] }],
      warnings: [],
    },
  },
  Visitors: {
    query: { name: 'shop' },
    response: { until: at('09:30:07.08'), requests: 0, errors: 0, warnings: [] },
  },
  ServiceHistory: {
    id: 'web',
    response: {
      ...ofService,
      revisions: [
        {
          revision: 2,
          current: true,
          setAt: at('09:30:07.08'),
          cause: 'update',
          changes: [{ path: 'Mode.Replicated.Replicas', before: 2, after: 3 }],
          spec: buildStoredSpec(3),
        },
        {
          revision: 1,
          current: false,
          setAt: at('09:30:05.972'),
          cause: 'create',
          changes: null,
          spec: buildStoredSpec(2),
        },
      ],
    },
  },
  ProblemAcknowledge: {
    id: '3f9c1b7e20',
    response: {
      id: '3f9c1b7e20',
      kind: 'node-down',
      text: 'node node-2 is down',
      remedies: [{ text: 'Start node-2, its engine and its skepd.' }],
      services: [],
    },
  },
  NotifyTest: { response: { receiver: 'https://chat.example.org', receivers: ['https://chat.example.org'] } },
  ServiceRollback: { id: 'web', query: { revision: 1 }, response: { serviceId: ids.service, revision: 1 } },
  ServiceRun: { id: 'backup', response: { serviceId: ids.service, iteration: 1 } },
  NodeDrainPlan: {
    id: 'node-1',
    query: { moveData: true },
    response: {
      tasks: [
        { taskName: `web.1.${ids.task}`, outcome: 'wait', reason: 'no other node can run it', hostnames: [] },
      ],
      moves: [],
      obstacles: [],
    },
  },
  NodeDrain: {
    id: 'node-2',
    query: { moveData: true },
    response: { operationId: 'k4m7q2x9c5v1n8d3r6w0t2hzb' },
  },
  TaskExplain: {
    ...aTask,
    response: {
      taskId: ids.task,
      taskName: `web.1.${ids.task}`,
      serviceId: ids.service,
      nodeId: ids.node,
      state: 'running',
      desiredState: 'running',
      message: 'started',
      error: '',
      summary: 'runs on node-1',
      strategy: 'swarm',
      localData: [],
      nodes: [
        {
          ...node1,
          fits: true,
          reasons: [],
          nanoCpus: { total: 2_000_000_000, reserved: 0, free: 2_000_000_000 },
          memoryBytes: { total: 8_589_934_592, reserved: 0, free: 8_589_934_592 },
          genericResources: [],
          activeTasks: 2,
          activeTasksOfService: 2,
        },
      ],
    },
  },
  NodeVolumeList: {
    response: {
      volumes: [
        {
          ...unusedVolume,
          name: 'db_data',
          isPlain: true,
          sizeBytes: aMove.totalBytes,
          users: ['db.1'],
          recorded: true,
        },
      ],
      warnings: [],
    },
  },
  NodeVolumeUse: {
    query: { volume: 'db_data', node: 'node-1' },
    response: { node: node1, former: [] },
  },
  NodeVolumeForget: { query: { volume: 'db_data' }, response: { forgotten: [node1] } },
  NodeVolumeDeletePlan: { id: 'old_data' },
  NodeVolumeDelete: {
    id: 'old_data',
    response: {
      volumes: [unusedVolume],
      warnings: [],
    },
  },
  VolumeMoveCreate: {
    query: { volume: 'db_data', to: 'node-2' },
    response: { ...aMove, state: 'checking', totalBytes: 0, copiedBytes: 0, waiting: [] },
  },
  VolumeMoveInspect: { id: 'db_data', response: aMove },
  VolumeMoveCancel: { id: 'db_data', response: { ...aMove, state: 'cancelled' } },
  Rebalance: {},
  RebalancePlan: {
    response: {
      moves: [
        {
          ...ofService,
          taskId: ids.task,
          taskName: `web.1.${ids.task}`,
          fromNodeId: ids.node,
          fromHostname: 'node-1',
          toNodeId: 'jmzaq0rlammunq7tovamb8lt4',
          toHostname: 'node-2',
          reason: 'node-1 runs 3 tasks of the service, node-2 runs 0',
        },
      ],
      obstacles: [],
    },
  },
  NetworkDiff: {
    query: { network: 'backend' },
    response: {
      problem: '',
      warnings: [],
      repaired: 0,
      differences: [{ network: 'backend', what: 'missing route 10.30.0.12/32 via 240.0.0.2' }],
    },
  },
  SwarmBackup: {
    reads: { unlockKey: 'echo "SWMKEY-1-$(head -c 32 /dev/urandom | base64 | tr -d =)" | tee backup.key' },
    body: { unlockKey: 'SWMKEY-1-7ol7WBUpAjzyqLRBYzBAzHC4wRvCK2tR0mJJ2VUXNXA' },
    output: 'backup.tar',
  },
  SwarmRestore: {
    upload: 'backup.tar',
    response: aManifest,
  },
  SwarmRecover: {
    body: { force: true },
    response: {
      nodeId: ids.node,
      advertiseAddr: '192.0.2.10:2377',
      formerManagers: [{ nodeId: 'jmzaq0rlammunq7tovamb8lt4', hostname: 'node-2' }],
      nodes: 2,
      services: 1,
      secrets: 1,
      configs: 1,
      networks: 2,
    },
  },
}
