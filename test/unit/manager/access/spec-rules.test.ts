import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mtuOption } from '../../../../src/model/networks/data-path-network.js'
import type {
  ContainerSpec,
  NetworkAttachmentConfig,
  NetworkSpec,
  PortConfig,
  SecretSpec,
  ServiceSpec,
  TaskSpec,
} from '../../../../src/model/spec/index.js'
import { shopService, type Parts } from '../../../lib/attacks/escapes.js'
import { foreign, own, serviceVerdicts, Shop, verdicts } from './shop.js'

const secondNs = 1e9

const container = serviceVerdicts('TaskTemplate.ContainerSpec', (spec: ContainerSpec) => ({
  container: spec,
}))

container.allows({
  Image: 'registry.example.org/shop/web:1',
  Command: ['sh'],
  Args: ['-c', 'true'],
  Hostname: 'db',
  Env: ['A=1', 'GLOB=*', 'B'],
  Dir: '/app',
  User: 'root',
  Groups: ['0'],
  Init: true,
  StopSignal: 'SIGINT',
  TTY: true,
  OpenStdin: true,
  ReadOnly: true,
  StopGracePeriod: 30 * secondNs,
  Healthcheck: {
    Test: ['NONE'],
    Interval: secondNs,
    Timeout: secondNs,
    StartPeriod: secondNs,
    StartInterval: secondNs,
    Retries: 3,
  },
  Hosts: ['10.0.0.1 db'],
  DNSConfig: { Nameservers: ['10.0.0.1'], Search: ['shop.test'], Options: ['ndots:1'] },
  Isolation: 'default',
  CapabilityDrop: ['ALL'],
  OomScoreAdj: 1,
})
for (const Image of ['sha256:ab', 'skep.invalid/image:ab']) container.refuses({ Image }, '.Image')
for (const name of ['*', 'AWS_*', 'A*=1']) container.refuses({ Env: ['A=1', name] }, '.Env[1]')
container.refuses({ Isolation: 'hyperv' }, '.Isolation')
container.refuses({ OomScoreAdj: -1 }, '.OomScoreAdj')
const future = { Image: 'busybox', Privileged: true }
container.refuses(future, '.Privileged')

// Clients send Go's zero values for the fields that a user has left out.
container.allows({
  Isolation: '',
  OomScoreAdj: 0,
  Privileges: { CredentialSpec: {}, SELinuxContext: { Disable: false, User: '' }, Seccomp: { Mode: '' } },
})
container.allows({
  Privileges: { Seccomp: { Mode: 'default' }, AppArmor: { Mode: 'default' }, NoNewPrivileges: true },
})
for (const Privileges of [
  { CredentialSpec: { File: 'a' } },
  { SELinuxContext: { Disable: true } },
  { SELinuxContext: { User: 'system_u' } },
  { SELinuxContext: { Role: 'system_r' } },
  { SELinuxContext: { Type: 'spc_t' } },
  { SELinuxContext: { Level: 's0' } },
  { Seccomp: { Mode: 'unconfined' } },
  { Seccomp: { Mode: 'custom' } },
  { Seccomp: { Profile: btoa('{}') } },
  { AppArmor: { Mode: 'disabled' } },
])
  container.refuses({ Privileges }, '.Privileges')

for (const name of 'AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL NET_BIND_SERVICE SETFCAP SETGID SETPCAP SETUID SYS_CHROOT'.split(
  ' ',
))
  container.allows({ CapabilityAdd: [name, `CAP_${name}`] })
for (const name of `ALL all AUDIT_CONTROL AUDIT_READ BLOCK_SUSPEND BPF CHECKPOINT_RESTORE DAC_READ_SEARCH IPC_LOCK IPC_OWNER
  LEASE LINUX_IMMUTABLE MAC_ADMIN MAC_OVERRIDE MKNOD NET_ADMIN NET_BROADCAST NET_RAW PERFMON SYS_ADMIN SYS_BOOT SYS_MODULE
  SYS_NICE SYS_PACCT SYS_PTRACE SYS_RAWIO SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG SYSLOG WAKE_ALARM KILL,BPF BPF,KILL`.split(
  /\s+/,
))
  for (const spelling of [name, `CAP_${name}`])
    container.refuses({ CapabilityAdd: ['CHOWN', spelling] }, '.CapabilityAdd[1]')

for (const name of [
  'core.somaxconn',
  'ipv4.tcp_keepalive_time',
  'ipv4.ip_local_port_range',
  'ipv4.ip_unprivileged_port_start',
])
  container.allows({ Sysctls: { [`net.${name}`]: '1024' } })
for (const name of [
  'kernel.core_pattern',
  'net.ipv4.ip_forward',
  'net.ipv4.tcp_a/../ip_forward',
  'a.net.core.somaxconn',
])
  container.refuses({ Sysctls: { [name]: '1' } }, `.Sysctls[${name}]`)

container.allows({
  Ulimits: ['core', 'memlock', 'nofile', 'nproc', 'stack'].map((Name) => ({ Name, Soft: 1024, Hard: 1024 })),
})
for (const Name of ['rtprio', 'nice', 'msgqueue'])
  container.refuses({ Ulimits: [{ Name }] }, '.Ulimits[0].Name')

const fileAt = (Name = '/etc/app/key') => ({ Name, UID: '1', GID: '1', Mode: 0o400 })
for (const [kind, using] of Object.entries({
  secret: (SecretName: string, SecretID: string, Name?: string) => ({
    Secrets: [{ SecretName, SecretID, File: fileAt(Name) }],
  }),
  config: (ConfigName: string, ConfigID: string, Name?: string) => ({
    Configs: [{ ConfigName, ConfigID, File: fileAt(Name) }],
  }),
})) {
  container.allows(using('shop_key', 'id-shop_key'))
  container.allows(using('SHOP_key', ''))
  container.needsGrant(using('zebra_key', 'id-zebra_key'), `${kind}=zebra_key`)
  container.needsGrant(using('shop_missing', ''), `${kind}=shop_missing`)
  container.refuses(using('shop_key', 'id-zebra_key'))
  container.refuses(using('zebra_key', 'id-shop_key'))
  container.refuses(using('shop_key', 'id-shop_key', '../../key'))
}
container.refuses({ Secrets: [{ SecretName: 'zebra_key' }] }, '.Secrets[0]', 'config=zebra_key')

const task = serviceVerdicts('TaskTemplate', (spec: TaskSpec) => ({ task: spec }))

task.allows({
  Resources: {
    Limits: { NanoCPUs: 1e9, MemoryBytes: 2 ** 26, Pids: 100 },
    Reservations: { NanoCPUs: 1e8, MemoryBytes: 2 ** 25, GenericResources: [] },
    SwapBytes: 2 ** 26,
    MemorySwappiness: 10,
  },
  RestartPolicy: { Condition: 'any', Delay: 5 * secondNs, MaxAttempts: 3, Window: 60 * secondNs },
  Placement: {
    Constraints: ['node.role==worker'],
    Preferences: [{ Spread: { SpreadDescriptor: 'node.labels.zone' } }],
    MaxReplicas: 1,
    Platforms: [{ Architecture: 'amd64', OS: 'linux' }],
  },
  ForceUpdate: 1,
  Runtime: 'container',
})
task.refuses({ Runtime: 'plugin' }, '.Runtime')
task.refuses({ PluginSpec: { name: 'a' } }, '.PluginSpec')
task.refuses({ NetworkAttachmentSpec: { ContainerID: 'a' } }, '.NetworkAttachmentSpec')
task.refuses(
  {
    Resources: { Reservations: { GenericResources: [{ DiscreteResourceSpec: { Kind: 'gpu', Value: 1 } }] } },
  },
  '.Resources.Reservations.GenericResources',
)

const Options = {
  compress: 'true',
  labels: 'a',
  'max-buffer-size': '1m',
  'max-file': '2',
  'max-size': '1m',
  mode: 'non-blocking',
  tag: 'a',
}
for (const Name of ['json-file', 'local', 'none']) task.allows({ LogDriver: { Name, Options } })
for (const Name of ['syslog', 'journald', 'fluentd']) task.refuses({ LogDriver: { Name } }, '.LogDriver.Name')
for (const key of ['syslog-address', 'path'])
  task.refuses({ LogDriver: { Options: { [key]: '/a' } } }, '.LogDriver.Options')

for (const { allows, refuses, needsGrant } of [
  serviceVerdicts('TaskTemplate.Networks[0]', (one: NetworkAttachmentConfig) => ({
    task: { Networks: [one] },
  })),
  verdicts('service', 'Networks[0]', (one: NetworkAttachmentConfig) => ({
    ...shopService('shop_web'),
    Networks: [one],
  })),
]) {
  for (const Target of ['shop_net', 'id-shop_net']) allows({ Target, Aliases: ['db'] })
  for (const Target of ['zebra_net', 'shared', 'shop_fake', 'shop_lan', 'shop_missing'])
    needsGrant({ Target }, `network=${Target}`)
  for (const Target of ['host', 'bridge', 'ingress', 'id-zebra_net', 'id-shop_lan', ''])
    refuses({ Target }, '.Target')
  allows({ Target: 'id-shared', Aliases: ['shop_db'] }, 'network=shared')
  refuses({ Target: 'shared', Aliases: ['shop_db', 'db'] }, '.Aliases[1]', 'network=shared')
  refuses({ Target: 'shop_net', DriverOpts: { a: '1' } }, '.DriverOpts')
}

const Networks = [{ Target: 'shop_net' }, { Target: 'shared' }]
for (const { allows, refuses } of [
  serviceVerdicts('TaskTemplate.ContainerSpec.Hostname', (Hostname: string) => ({
    container: { Hostname },
    task: { Networks },
  })),
  serviceVerdicts('Labels[skep.container-name]', (name: string) => ({
    Labels: { 'skep.container-name': name },
    task: { Networks },
  })),
]) {
  allows('shop_db', 'network=shared')
  for (const name of ['db', 'zebra_web', 'api.pay.example']) refuses(name, '', 'network=shared')
}

const published = (PublishMode = '') => ({ EndpointSpec: { Ports: [{ TargetPort: 80, PublishMode }] } })
const inNetworks = (...names: string[]) => ({ task: { Networks: names.map((Target) => ({ Target })) } })
const site = { Labels: { 'skep.http': 'shop.test:80' } }
const named = serviceVerdicts(
  'TaskTemplate.ContainerSpec.Hostname',
  ([Hostname, parts]: [string, Parts]) => ({
    ...parts,
    container: { Hostname },
  }),
)
const grants = ['host=shop.test', 'network=shared', 'network=shop_lan']
for (const parts of [
  site,
  { ...site, ...inNetworks('shop_net') },
  published(),
  { ...published('ingress'), ...inNetworks('shop_net', 'shop_lan') },
  inNetworks('shared'),
]) {
  for (const name of ['api.pay.example', 'db', '{{"api.pay.example"}}', 'www.shop.test'])
    named.refuses([name, parts], '', ...grants)
  for (const name of ['', 'shop.test', 'shop_{{.Task.Slot}}']) named.allows([name, parts], ...grants)
}
for (const parts of [
  {},
  published('Host'),
  { ...published(), ...inNetworks('shop_net') },
  inNetworks('shop_lan'),
])
  named.allows(['api.pay.example', parts], ...grants)

const port = serviceVerdicts('EndpointSpec.Ports[0]', (one: PortConfig) => ({
  EndpointSpec: { Mode: 'vip', Ports: [{ TargetPort: 80, ...one }] },
}))
port.allows({ Name: 'web', Protocol: 'tcp', PublishMode: 'ingress' })
port.needsGrant({ PublishedPort: 443 }, 'port=443', 'port=443/udp', 'port=442', 'port=444')
port.needsGrant({ PublishedPort: 443, PublishMode: 'host' }, 'port=443')
port.needsGrant({ PublishedPort: 53, Protocol: 'UDP' }, 'port=53/udp', 'port=53', 'port=53/sctp')
port.needsGrant({ PublishedPort: 53, Protocol: 'sctp' }, 'port=53/sctp', 'port=53/tcp')
// The allocator takes an unknown protocol for TCP.
for (const Protocol of ['udp6', 'xudp'])
  port.needsGrant({ PublishedPort: 53, Protocol }, 'port=53', 'port=53/udp')
for (const PublishedPort of [8000, 8010]) port.allows({ PublishedPort }, 'port=8000-8010/tcp')
for (const PublishedPort of [7999, 8011]) port.refuses({ PublishedPort }, '', 'port=8000-8010')

const service = verdicts('service', '', (spec: ServiceSpec) => ({ ...shopService('shop_web'), ...spec }))
const rollout = {
  Parallelism: 2,
  Delay: secondNs,
  FailureAction: 'pause',
  Monitor: secondNs,
  MaxFailureRatio: 0.5,
  Order: 'start-first',
}
service.allows({ UpdateConfig: rollout, RollbackConfig: rollout })
for (const Mode of [
  { Replicated: { Replicas: 3 } },
  { ReplicatedJob: { MaxConcurrent: 2, TotalCompletions: 3 } },
  { Global: {} },
  { GlobalJob: {} },
])
  service.allows({ Mode })
for (const Name of ['', 'web', 'shop', 'shop-web', 'zebra_web']) service.refuses({ Name }, 'Name')

test('a built image must be one that the stack has uploaded, or that its services have or had', async () => {
  const shop = await Shop.open()
  const digest = (digit: string) => `sha256:${digit.repeat(64)}`
  const using = (digit: string, Name = 'shop_new', Labels = own) =>
    shopService(Name, {
      Labels: { ...Labels, 'skep.image': 'local' },
      container: { Image: `web@${digest(digit)}` },
    })
  const image = { platform: {}, storedOn: [], cachedOn: ['a'], transfers: {}, failures: {} }
  await shop.addNode('a')
  await shop.write((tx) => {
    for (const digit of '12345') tx.create('localImages', { id: digest(digit), ...image })
  })
  await shop.control.uploadImage({ stack: 'shop', digest: digest('1') })
  await shop.addService(shopService('shop_other'))
  await shop.update(await shop.addService(using('2', 'shop_web')), using('3', 'shop_web'))
  await shop.control.uploadImage({ stack: 'zebra', digest: digest('4') })
  await shop.addService(using('5', 'zebra_web', foreign))
  const field = 'TaskTemplate.ContainerSpec.Image'
  assert.deepEqual(
    ['1', '2', '3', '4', '5'].map((digit) => shop.judge('service', using(digit))?.field),
    [undefined, undefined, undefined, field, field],
  )
  assert.equal(
    shop.judge('service', shopService('shop_new', { Labels: { 'skep.image': 'local' } }))?.field,
    field,
  )
  await assert.rejects(shop.ci.createService({ spec: using('4') }), /not a built image of stack shop/)
})

const network = verdicts('network', '', (spec: NetworkSpec) => ({ Name: 'shop_new', Labels: own, ...spec }))
network.allows({
  Driver: 'overlay',
  Scope: 'swarm',
  Internal: true,
  Attachable: true,
  EnableIPv4: true,
  EnableIPv6: true,
  IPAM: { Driver: 'default', Config: [] },
  Options: { encrypted: '', [mtuOption]: '1400' },
})
for (const Driver of ['macvlan', 'bridge', 'host']) network.refuses({ Driver }, 'Driver')
network.refuses({ Name: 'public' }, 'Name')
network.refuses({ Scope: 'local' }, 'Scope')
network.refuses({ Ingress: true }, 'Ingress')
network.refuses({ ConfigOnly: true }, 'ConfigOnly')
network.refuses({ ConfigFrom: { Network: 'lan' } }, 'ConfigFrom.Network')
network.refuses({ IPAM: { Driver: 'dhcp' } }, 'IPAM.Driver')
network.refuses({ IPAM: { Options: { a: '1' } } }, 'IPAM.Options')
network.refuses({ IPAM: { Config: [{ Subnet: '192.168.0.0/24' }] } }, 'IPAM.Config')
network.refuses({ Options: { 'com.docker.network.driver.overlay.vxlanid_list': '5000' } }, 'Options')

for (const kind of ['secret', 'config'] as const) {
  const file = verdicts(kind, '', (spec: SecretSpec) => ({ Name: 'shop_new', Labels: own, ...spec }))
  file.allows({ Data: btoa('a'), Templating: { Name: 'golang' } })
  file.refuses({ Name: 'key' }, 'Name')
  file.refuses({ Driver: { Name: 'vault' } }, 'Driver')
  file.refuses({ Templating: { Name: 'other' } }, 'Templating.Name')
  file.refuses({ Templating: { Name: 'golang', Options: { a: '1' } } }, 'Templating.Options')
}
