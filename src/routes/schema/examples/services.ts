import { at, head, readIdCommand, ids, readVersionCommand, type Examples } from './example.js'

const containerSpec = {
  Image: 'nginx:1.27',
  Env: ['NGINX_PORT=80'],
  Secrets: [
    {
      File: { Name: 'db-password', UID: '0', GID: '0', Mode: 0o444 },
      SecretID: ids.secret,
      SecretName: 'db-password',
    },
  ],
}
const template = {
  ContainerSpec: containerSpec,
  Resources: { Limits: { NanoCPUs: 500_000_000, MemoryBytes: 134_217_728 } },
  RestartPolicy: { Condition: 'on-failure', Delay: 5_000_000_000, MaxAttempts: 3 },
  Networks: [{ Target: 'backend', Aliases: ['www'] }],
}
const port = { Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080 }

const buildSpec = (replicas: number) => ({
  Name: 'web',
  Labels: { tier: 'front' },
  TaskTemplate: template,
  Mode: { Replicated: { Replicas: replicas } },
  UpdateConfig: { Parallelism: 1, Delay: 2_000_000_000, FailureAction: 'rollback', Order: 'start-first' },
  EndpointSpec: { Ports: [port] },
})

const servicePlan = {
  changes: [{ path: 'Mode.Replicated.Replicas', before: 3, after: 2 }],
  effects: [
    {
      serviceName: 'web',
      started: 0,
      restarted: 0,
      stopped: 1,
      runsAgain: false,
      downtime: 'none',
      interruptedAddresses: [],
      closedAddresses: [],
      dependents: [],
      keptData: [],
      leftData: [],
      lostData: [],
    },
  ],
} as const

/** The task template as the swarm stores it: names are resolved to IDs, and defaults are filled in. */
const storedTemplate = {
  ...template,
  ContainerSpec: { ...containerSpec, Isolation: 'default' },
  Networks: [{ Target: ids.network, Aliases: ['www'] }],
  ForceUpdate: 0,
}
const endpoint = { Mode: 'vip', Ports: [{ ...port, PublishMode: 'ingress' }] }

export const buildStoredSpec = (replicas: number) => {
  const { UpdateConfig, ...spec } = buildSpec(replicas)
  return {
    ...spec,
    TaskTemplate: { ...storedTemplate, Runtime: 'container' },
    UpdateConfig: { ...UpdateConfig, MaxFailureRatio: 0 },
    EndpointSpec: endpoint,
  }
}

const service = {
  ...head(ids.service, 22, '09:30:05.972', '09:30:07.08'),
  Spec: buildStoredSpec(3),
  PreviousSpec: buildStoredSpec(2),
  Endpoint: {
    Spec: endpoint,
    Ports: endpoint.Ports,
    VirtualIPs: [
      { NetworkID: ids.ingress, Addr: '10.20.0.2/24' },
      { NetworkID: ids.network, Addr: '10.30.0.2/24' },
    ],
  },
}

const secretId = { SecretID: readIdCommand('/secrets/db-password') }

const ingress = {
  ...head(ids.ingress, 4, '09:30:00.827'),
  Spec: { Name: 'ingress', Labels: {}, DriverConfiguration: {}, Ingress: true, Scope: 'swarm' },
}
const backend = {
  ...head(ids.network, 14, '09:30:04.562'),
  Spec: {
    Name: 'backend',
    Labels: { tier: 'back' },
    DriverConfiguration: { Name: 'overlay' },
    Attachable: true,
    Scope: 'swarm',
  },
}

const task = {
  ...head(ids.task, 21, '09:30:05.997', '09:30:06.738'),
  Labels: {},
  Spec: storedTemplate,
  ServiceID: ids.service,
  Slot: 1,
  NodeID: ids.node,
  Status: {
    Timestamp: at('09:30:06.71'),
    State: 'running',
    Message: 'started',
    ContainerStatus: {
      ContainerID: '0f7c1e0f5a1b0a7f1d3f2a3b6a4a1f5b7f9d5e2c8b6a4d3e1c0f9b8a7d6e5c4b',
      PID: 4711,
      ExitCode: 0,
    },
    PortStatus: {},
  },
  DesiredState: 'running',
  NetworksAttachments: [
    { Network: ingress, Addresses: ['10.20.0.3/24'] },
    { Network: backend, Addresses: ['10.30.0.3/24'] },
  ],
  Volumes: null,
}

const runningTasks = '{"service":["web"],"desired-state":["running"]}'
/** The task used in the API examples. Each example first looks up the task's ID, which is not known in advance. */
export const aTask = { id: ids.task, reads: { id: readIdCommand('/tasks', runningTasks) } }

export const serviceExamples: Examples = {
  ServiceCreate: { reads: secretId, body: buildSpec(2), response: { ID: ids.service, Warnings: null } },
  ServiceList: {
    query: { filters: '{"name":["web"]}', status: true },
    response: [{ ...service, ServiceStatus: { RunningTasks: 3, DesiredTasks: 3, CompletedTasks: 0 } }],
  },
  ServiceInspect: { id: 'web', response: service },
  ServicePlan: { id: 'web', reads: secretId, body: buildSpec(2), response: servicePlan },
  ServiceRollbackPlan: { id: 'web', query: { revision: 1 }, response: servicePlan },
  ServiceUpdate: {
    id: 'web',
    query: { version: 17 },
    reads: { ...secretId, version: readVersionCommand('/services/web') },
    body: buildSpec(3),
    response: { Warnings: null },
  },
  ServiceLogs: { id: 'web', query: { stdout: true, stderr: true, tail: '20' }, output: '-' },
  ServiceDelete: { id: 'web' },
  TaskList: { query: { filters: runningTasks }, response: [task] },
  TaskInspect: { ...aTask, response: task },
  TaskLogs: { ...aTask, query: { stdout: true, stderr: true, tail: '20' }, output: '-' },
}
