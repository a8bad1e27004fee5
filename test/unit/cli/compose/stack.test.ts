import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { test } from 'node:test'
import { toStack, type Stack } from '../../../../src/compose/stack/stack.js'
import { normaliseServiceSpec } from '../../../../src/manager/control/services/normalise.js'
import { checkLabels } from '../../../../src/model/labels/index.js'
import {
  canonicalize,
  ConfigSpecSchema,
  NetworkSpecSchema,
  SecretSpecSchema,
  type ConfigReference,
  type Mount,
  type ServiceSpec,
} from '../../../../src/model/spec/index.js'
import { DirectoryError, type ReadFile } from '../../../../src/compose/project.js'
import { readProjectFile } from './project-files.js'
import { projectOfText, stackOf, stackOfText } from './stack-of.js'
import { stackRecordingsDirectory, stacksDirectory, type StackRecording } from './stacks.js'

for (const name of readdirSync(stacksDirectory)) {
  test(`${name} becomes what docker stack deploy sends`, () => {
    const text = readFileSync(join(stackRecordingsDirectory, `${name}.json`), 'utf8')
    // Docker treats null like an absent field.
    const recording = JSON.parse(text, (_, value: unknown) => value ?? undefined) as StackRecording
    assert.deepEqual(
      comparable(deployed(join(stacksDirectory, name))),
      comparable({ ...recording, dependencies: [] }),
    )
  })
}

function deployed(directory: string): Stack {
  return stackOf((path) => readProjectFile(join(directory, posix.relative('/project', path))))
}

test('keys that only Compose has become labels, which Skep accepts', () => {
  const { services, unused } = stackOfText(`
services:
  a:
    image: busybox
    devices: ['/dev/fuse', '/dev/a:/dev/b:r']
    gpus: [{ device_ids: ['0', '3'], driver: nvidia }, { device_ids: [vendor.com/nic=0], driver: cdi }]
    device_cgroup_rules: ['c 188:* rwm', 'b 8:0 r']
    runtime: nvidia
    shm_size: 64m
    pid: host
    ipc: host
    privileged: true
    security_opt: ['no-new-privileges:true', 'apparmor:unconfined', 'label=user:u']
  b:
    image: busybox
    deploy: { resources: { reservations: { devices: [{ count: 2, capabilities: [gpu, compute] }] } } }
`)
  const [a = {}, b = {}] = services.map(({ Labels = {} }) => Labels)
  assert.deepEqual(a, {
    'com.docker.stack.image': 'busybox',
    'com.docker.stack.namespace': 'shop',
    'skep.container-name': 'shop-a-1',
    'skep.device-cgroup-rules': 'c 188:* rwm,b 8:0 r',
    'skep.devices': '/dev/fuse:/dev/fuse:rwm,/dev/a:/dev/b:r,vendor.com/nic=0',
    'skep.gpus': '"device=0,3",driver=nvidia',
    'skep.ipc': 'host',
    'skep.pid': 'host',
    'skep.privileged': 'true',
    'skep.runtime': 'nvidia',
    'skep.security-opt': 'no-new-privileges=true,apparmor=unconfined,label=user:u',
    'skep.shm-size': '67108864',
  })
  assert.equal(b['skep.gpus'], '2,capabilities=compute')
  for (const labels of [a, b]) checkLabels('service', labels)
  assert.deepEqual(unused, [])
})

test('options that docker stack deploy ignores take effect', () => {
  const { services } = stackOfText(`
services:
  a:
    image: busybox
    restart: 'no'
    tmpfs: ['/run:size=1m,mode=1777,noexec']
    scale: 3
    cpus: 0.5
    mem_limit: 64m
    group_add: [audio]
    dns_opt: [ndots:1]
    network_mode: host
`)
  const [{ Mode, TaskTemplate: task } = {}] = services
  assert.deepEqual(Mode, { Replicated: { Replicas: 3 } })
  assert.deepEqual(task?.RestartPolicy, { Condition: 'none' })
  assert.deepEqual(task.Resources, { Limits: { NanoCPUs: 5e8, MemoryBytes: 2 ** 26 } })
  assert.deepEqual(task.Networks, [{ Target: 'host' }])
  assert.deepEqual(task.ContainerSpec?.Groups, ['audio'])
  assert.deepEqual(task.ContainerSpec.DNSConfig, { Options: ['ndots:1'] })
  assert.deepEqual(task.ContainerSpec.Mounts, [
    {
      Type: 'tmpfs',
      Target: '/run',
      TmpfsOptions: { SizeBytes: 2 ** 20, Mode: 0o1777, Options: [['noexec']] },
    },
  ])
})

test('keys that a swarm ignores are listed with their lines', () => {
  const { unused } = stackOfText(`services:
  a:
    image: busybox
    cpu_shares: 3
    expose: [80]
    networks:
      default: { priority: 1 }
`)
  assert.deepEqual(unused, [
    { key: 'a.cpu_shares', position: { file: '/project/compose.yaml', line: 4 } },
    { key: 'a.networks.default.priority', position: { file: '/project/compose.yaml', line: 7 } },
  ])
})

test('depends_on becomes dependencies, and a service that must complete for others is not restarted', () => {
  const { dependencies, services, unused } = stackOfText(`services:
  web:
    image: busybox
    depends_on:
      db: { condition: service_healthy, restart: true }
      setup: { condition: service_completed_successfully }
      tools: { condition: service_started, required: false }
  setup: { image: busybox, depends_on: [db] }
  db: { image: busybox }
  tools: { image: busybox, profiles: [tools] }
`)
  const how = { required: true, restart: false }
  assert.deepEqual(dependencies, [
    { serviceName: 'shop_web', dependsOn: 'shop_db', condition: 'healthy', required: true, restart: true },
    { serviceName: 'shop_web', dependsOn: 'shop_setup', condition: 'completed', ...how },
    { serviceName: 'shop_setup', dependsOn: 'shop_db', condition: 'started', ...how },
  ])
  const policies = services.map(({ TaskTemplate: task }) => task?.RestartPolicy?.Condition)
  assert.deepEqual(policies, [undefined, 'none', undefined])
  assert.deepEqual(unused, [])
})

const impossible: readonly (readonly [what: string, text: string, message: string])[] = [
  ['a build that has not become an image', 'build: .', '2: services.a.image: must be set'],
  ['an invalid image', 'image: A', '2: services.a: invalid image "A"'],
]

for (const [what, text, message] of impossible) {
  test(`${what} is refused`, () => {
    assert.throws(() => stackOfText(`services:\n  a: { ${text} }`), {
      message: `/project/compose.yaml:${message}`,
    })
  })
}

const serviceWith = (keys: string, rest = '') =>
  stackOfText(`services:\n  a: { image: busybox, ${keys} }\n${rest}`).services[0] ?? {}
const containerWith = (keys: string, rest = '') => serviceWith(keys, rest).TaskTemplate?.ContainerSpec ?? {}
const ofStack = { 'com.docker.stack.namespace': 'shop' }

test('a service without options gets no empty fields', () => {
  assert.deepEqual(serviceWith('healthcheck: {}, command: [], privileged: false'), {
    Name: 'shop_a',
    Labels: { 'skep.container-name': 'shop-a-1', ...ofStack, 'com.docker.stack.image': 'busybox' },
    TaskTemplate: {
      ContainerSpec: { Image: 'busybox:latest', Labels: ofStack, Privileges: { NoNewPrivileges: false } },
      Resources: {},
      Placement: {},
      Networks: [{ Target: 'shop_default', Aliases: ['a'] }],
      ForceUpdate: 0,
    },
    Mode: { Replicated: {} },
    EndpointSpec: {},
  })
  assert.deepEqual(serviceWith('deploy: { mode: replicated-job }').Mode, { ReplicatedJob: {} })
})

test('an image with a digest gets no tag', () => {
  const image = `busybox@sha256:${'0'.repeat(64)}`
  const [service] = stackOfText(`services: { a: { image: "${image}" } }`).services
  assert.equal(service?.TaskTemplate?.ContainerSpec?.Image, image)
})

test('capabilities get their full names, and cap_add overrides cap_drop', () => {
  const { CapabilityAdd, CapabilityDrop } = containerWith(
    'cap_add: [kill, CAP_CHOWN, chown], cap_drop: [KILL, mknod]',
  )
  assert.deepEqual([CapabilityAdd, CapabilityDrop], [['CAP_CHOWN', 'CAP_KILL'], ['CAP_MKNOD']])
})

test('secrets, ulimits, networks and ports are sorted, so that their order in the file restarts no task', () => {
  const rest = 'secrets: { x: &given { external: true }, y: *given, z: *given }\nnetworks: { x: , y: , z: }'
  const { TaskTemplate: task, EndpointSpec: endpoint } = serviceWith(
    'secrets: [y, z, x], ulimits: { y: 1, z: 1, x: 1 }, networks: [y, z, x], ports: ["2:1", "3:1", "1:1"]',
    rest,
  )
  const sorted = [
    task?.ContainerSpec?.Secrets?.map(({ SecretName }) => SecretName),
    task?.ContainerSpec?.Ulimits?.map(({ Name }) => Name),
    task?.Networks?.map(({ Target }) => Target),
    endpoint?.Ports?.map(({ PublishedPort }) => PublishedPort),
  ]
  assert.deepEqual(sorted.map(String), ['x,y,z', 'x,y,z', 'shop_x,shop_y,shop_z', '1,2,3'])
})

test('deploy.resources overrides the older keys', () => {
  const { TaskTemplate: task } = serviceWith(`cpus: 2, mem_limit: 100, memswap_limit: 500, pids_limit: 0,
    mem_reservation: 50, deploy: { resources: { limits: { memory: '200' }, reservations: { generic_resources: [{}] } } }`)
  assert.deepEqual(task?.Resources, {
    Limits: { NanoCPUs: 2e9, MemoryBytes: 200, Pids: 0 },
    Reservations: { MemoryBytes: 50, GenericResources: [] },
    SwapBytes: 300,
  })
})

const recursive = (value: string) =>
  `volumes: [{ type: bind, source: /a, target: /a, bind: { recursive: ${value} } }]`
const bind = { Type: 'bind', Source: '/a' }
const mounts: readonly (readonly [keys: string, mount: Mount])[] = [
  [recursive('enabled'), bind],
  [recursive('disabled'), { ...bind, BindOptions: { NonRecursive: true } }],
  [recursive('writable'), { ...bind, BindOptions: { ReadOnlyNonRecursive: true } }],
  [recursive('readonly'), { ...bind, BindOptions: { ReadOnlyForceRecursive: true } }],
  ['volumes: [/a]', { Type: 'volume' }],
  [
    'volumes: ["plain:/a:rshared"]',
    { Type: 'volume', Source: 'shop_plain', VolumeOptions: { Labels: ofStack } },
  ],
  [
    'volumes: ["plugin:/a"]',
    {
      Type: 'volume',
      Source: 'shop_plugin',
      VolumeOptions: { Labels: ofStack, DriverConfig: { Name: 'x' } },
    },
  ],
  [
    'volumes: ["tuned:/a"]',
    {
      Type: 'volume',
      Source: 'shop_tuned',
      VolumeOptions: { Labels: ofStack, DriverConfig: { Options: { size: '1' } } },
    },
  ],
  ['volumes: [{ type: cluster, source: plain, target: /a }]', { Type: 'cluster', Source: 'shop_plain' }],
  ['volumes: [{ type: image, source: x, target: /a }]', { Type: 'image', Source: 'x' }],
  [
    'volumes: [{ type: tmpfs, target: /a, tmpfs: { mode: 0700 } }]',
    { Type: 'tmpfs', TmpfsOptions: { Mode: 0o700 } },
  ],
  ['tmpfs: /a', { Type: 'tmpfs' }],
]

for (const [keys, mount] of mounts) {
  test(`${keys} becomes a mount with only the options of its type`, () => {
    const volumes = 'volumes: { plain: , plugin: { driver: x }, tuned: { driver_opts: { size: 1 } } }'
    assert.deepEqual(containerWith(keys, volumes).Mounts, [{ ...mount, Target: '/a' }])
  })
}

test('a device may omit its target and its permissions, or be a CDI name', () => {
  const { Labels = {} } = serviceWith(
    'devices: [{ source: /dev/a }, { source: /dev/b }, { source: /dev/c, target: /dev/d }, vendor.com/gpu=all]',
  )
  assert.equal(
    Labels['skep.devices'],
    '/dev/a:/dev/a:rwm,/dev/b:/dev/b:rwm,/dev/c:/dev/d:rwm,vendor.com/gpu=all',
  )
  checkLabels('service', Labels)
})

test('an empty pid or ipc gets no label', () => {
  for (const keys of ['pid: null', 'pid: "", ipc: ""']) assert.deepEqual(serviceWith(keys), serviceWith(''))
})

test('only the first colon of a security option becomes an equals sign', () => {
  const { Labels } = serviceWith('security_opt: ["label:level:s0:c1,c2"]')
  assert.equal(Labels?.['skep.security-opt'], '"label=level:s0:c1,c2"')
})

const secretOf = (source: string, readFile: ReadFile = () => undefined) =>
  toStack(
    projectOfText(`services: { a: { image: a, secrets: [s] } }\nsecrets: { s: { ${source} } }`),
    readFile,
  ).secrets

test('a secret with a driver needs no data', () => {
  assert.deepEqual(secretOf('driver: vault, driver_opts: { path: a }'), [
    { Name: 'shop_s', Labels: ofStack, Driver: { Name: 'vault', Options: { path: 'a' } } },
  ])
})

test('a secret whose data cannot be read is refused with the reason', () => {
  const failing = (error: Error) => () => {
    throw error
  }
  assert.throws(() => secretOf('environment: KEY'), /:2: secrets.s: variable KEY is not set$/)
  assert.throws(() => secretOf('file: key'), /:2: secrets.s: cannot find \/project\/key$/)
  assert.throws(() => secretOf('file: key', failing(new Error('no access'))), /:2: secrets.s: no access$/)
  assert.throws(
    () => secretOf('file: key', failing(new DirectoryError('key'))),
    /:2: secrets.s: key is a directory, not a file; list the directory under the `volumes`/,
  )
})

test('a service that must complete for others keeps its own restart policy', () => {
  const waiting = '  b: { image: a, depends_on: { a: { condition: service_completed_successfully } } }'
  assert.deepEqual(serviceWith('restart: on-failure', waiting).TaskTemplate?.RestartPolicy, {
    Condition: 'on-failure',
  })
})

/** Normalizes a stack's specs as a manager stores them, and sorts them by name. */
/** Leaves out the attachable bridges and container names of Compose, which `meaning.test.ts` covers. */
function comparable({ networks, configs, secrets, services }: Omit<Stack, 'unused'>) {
  return {
    networks: byName(networks.map((spec) => canonicalize(NetworkSpecSchema, { ...spec, Attachable: false }))),
    configs: byName(configs.map((spec) => canonicalize(ConfigSpecSchema, spec))),
    secrets: byName(secrets.map((spec) => canonicalize(SecretSpecSchema, spec))),
    services: byName(
      services.map((spec) =>
        normaliseServiceSpec(withoutIds({ ...spec, Labels: { ...spec.Labels, 'skep.container-name': '' } })),
      ),
    ),
  }
}

function byName<T extends { readonly Name?: string }>(specs: readonly T[]): readonly T[] {
  return specs.toSorted((a, b) => ((a.Name ?? '') < (b.Name ?? '') ? -1 : 1))
}

/** Clears the IDs of configs and secrets, because the manager finds them by name. */
function withoutIds(spec: ServiceSpec): ServiceSpec {
  const container = spec.TaskTemplate?.ContainerSpec ?? {}
  const { Secrets = [], Configs = [] } = container
  return {
    ...spec,
    TaskTemplate: {
      ...spec.TaskTemplate,
      ContainerSpec: {
        ...container,
        Secrets: Secrets.map((reference) => ({ ...reference, SecretID: '' })),
        // The CLI sends several references to the same config in any order.
        Configs: Configs.map((reference) => ({ ...reference, ConfigID: '' })).sort((a, b) =>
          fileName(a) < fileName(b) ? -1 : 1,
        ),
      },
    },
  }
}

function fileName({ ConfigName = '', File }: ConfigReference): string {
  return `${ConfigName} ${File?.Name}`
}
