import assert from 'node:assert/strict'
import { test } from 'node:test'
import { featuresOfWrite } from '../../../../src/manager/forwarding-control.js'
import { checkSkepLabels } from '../../../../src/model/skep-labels.js'
import { dummyTemplateContext, expandContainerSpec } from '../../../../src/model/template.js'
import { stackOfText } from './stack-of.js'

/** Returns the stack for a file whose service `a`, on line 2, has these keys. `rest` is appended to the file. */
const stackWith = (keys: string, rest = '') =>
  stackOfText(`services:\n  a: { image: busybox, ${keys} }\n${rest}`)
const serviceWith = (keys: string, rest = '') => stackWith(keys, rest).services[0] ?? {}
const containerWith = (keys: string) => serviceWith(keys).TaskTemplate?.ContainerSpec ?? {}

const ports: readonly (readonly [ports: string, published: string, addresses?: string])[] = [
  ['"80:80", "81"', ':81 80:80'],
  ['"127.0.0.1:5432:5432"', '5432:5432', '127.0.0.1'],
  ['"127.0.0.1:80:80", "[::1]:80:80"', '80:80', '127.0.0.1,::1'],
  ['"127.0.0.1:80:80", "80:80"', '80:80'],
  ['"80:80", "127.0.0.1:53:53/udp"', '53:53 80:80', '53/udp=127.0.0.1'],
  ['"80:80", "127.0.0.1::80"', ':80 80:80', '80/tcp=0.0.0.0,80/tcp=::,:80/tcp=127.0.0.1'],
  ['"8000-8005:80", "8000:81", "8000-8005:82"', '8000:81 8001:80 8002:82'],
]

for (const [written, published, addresses] of ports) {
  test(`ports ${written} are published at ${addresses ?? 'all addresses'}`, () => {
    const { EndpointSpec: endpoint, Labels = {} } = serviceWith(`ports: [${written}]`)
    const numbers = endpoint?.Ports?.map((port) => `${port.PublishedPort ?? ''}:${port.TargetPort}`)
    assert.deepEqual([numbers?.join(' '), Labels['skep.publish-addr']], [published, addresses])
    checkSkepLabels(Labels, {})
    const features = featuresOfWrite('createService', { spec: { Labels } })
    assert.deepEqual(features, addresses?.includes('=') ? ['portAddresses'] : [])
  })
}

test("the file's own skep.publish-addr applies to ports without an address", () => {
  const { Labels } = serviceWith('ports: ["127.0.0.1:80:80"], deploy: { labels: [skep.publish-addr=eth0] }')
  assert.equal(Labels?.['skep.publish-addr'], 'eth0,80/tcp=127.0.0.1')
})

test('ports that Compose does not publish stay closed', () => {
  const internal = (driver: string) => `networks: { default: { internal: true, driver: ${driver} } }`
  const count = (keys: string, rest = '') =>
    serviceWith(`ports: ["80:80"], ${keys}`, rest).EndpointSpec?.Ports?.length
  assert.deepEqual(
    [count('network_mode: host'), count('', internal('bridge')), count('', internal('overlay'))],
    [undefined, undefined, 1],
  )
})

test('a bridge becomes an overlay, and its default address applies to the ports', () => {
  const { networks, services, unused } = stackWith(
    'ports: ["80:80"]',
    `networks:
  default:
    driver: bridge
    driver_opts:
      com.docker.network.bridge.name: br0
      com.docker.network.bridge.host_binding_ipv4: 127.0.0.1
      com.docker.network.driver.mtu: 1300`,
  )
  assert.deepEqual(
    networks.map(({ Driver, Options }) => [Driver, Options]),
    [['overlay', { 'com.docker.network.driver.mtu': '1300' }]],
  )
  assert.equal(services[0]?.Labels?.['skep.publish-addr'], '127.0.0.1')
  assert.deepEqual(
    unused.map(({ position }) => position?.line),
    [7],
  )
})

test('container names and links become aliases', () => {
  const { services } = stackWith(
    'container_name: front, links: ["b:database"], command: ping shop-c-1',
    `  b: { image: busybox, networks: [default, other] }
  c: { image: busybox, hostname: mail, domainname: example.com }
networks: { other: }`,
  )
  assert.deepEqual(
    services.map(({ TaskTemplate: task }) => task?.Networks?.map(({ Aliases }) => Aliases?.join())),
    [['front,a'], ['database,b', 'b'], ['shop-c-1,mail,c']],
  )
  assert.equal(services[2]?.TaskTemplate?.ContainerSpec?.Hostname, 'mail.example.com')
})

test('a name with a dot becomes an alias', () => {
  const { services, networks, dependencies } = stackWith(
    'depends_on: [web.test]',
    '  web.test: { image: busybox }\nnetworks: { default: { name: my.net } }',
  )
  const { Name, TaskTemplate: task } = services[1] ?? {}
  assert.deepEqual(
    [Name, dependencies[0]?.dependsOn, networks[0]?.Name],
    ['shop_web-test', 'shop_web-test', 'my-net'],
  )
  assert.deepEqual(task?.Networks, [{ Target: 'my-net', Aliases: ['web.test', 'web-test'] }])
})

test('long names are shortened, and stay different', () => {
  const long = (end: string) => `  ${'x'.repeat(58)}${end}: { image: busybox }\n`
  const names = stackWith('', long('') + long('1') + long('2')).services.map(({ Name = '' }) => Name)
  assert.deepEqual([new Set(names).size, ...names.map(({ length }) => length)], [4, 6, 63, 63, 63])
})

test('a single-replica service whose settings contain its own NAME:PORT gets NAME as its host name', () => {
  const listens = 'environment: ["LISTENERS=PLAINTEXT://a:9092"]'
  const all = [listens, `${listens}, scale: 2`, `${listens}, hostname: own`, 'command: ping data:80']
  assert.deepEqual(
    all.map((keys) => containerWith(keys).Hostname),
    ['a', undefined, 'own', undefined],
  )
})

test('a service with network_mode none gets its own internal network', () => {
  const { networks, services } = stackWith('network_mode: none')
  assert.deepEqual(
    networks.map(({ Name, Internal }) => [Name, Internal]),
    [['shop_a_none', true]],
  )
  assert.deepEqual(
    services[0]?.TaskTemplate?.Networks?.map(({ Target }) => Target),
    ['shop_a_none'],
  )
})

const values: readonly (readonly [written: string, seen?: string])[] = [
  ['$(date) 5$ $1'],
  ['{{ title }}'],
  ['{{range .}}{{.Name}}{{end}} {{{x}}} {{'],
  ['{{ .Labels.Service }}'],
  ['n{{.Task.Slot}}', 'n1'],
  ['{{if eq .Task.Slot "1"}}first{{else}}other{{end}}', 'first'],
  ['{{.Task.Slot}} {{ title }}', '1 {{ title }}'],
  ['{{"{{"}} title }}', '{{ title }}'],
]

for (const [written, seen = written] of values) {
  test(`a container sees the value ${written} as ${seen}`, () => {
    const { Env } = expandContainerSpec(
      containerWith(`environment: { A: '${written}' }`),
      dummyTemplateContext,
    )
    assert.deepEqual(Env, [`A=${seen}`])
  })
}

test('the last of several values of a variable wins', () => {
  assert.deepEqual(containerWith('environment: [A=1, A=1, A=2]').Env, ['A=2'])
})

test("an empty entrypoint clears the image's entrypoint", () => {
  const commands = ['[]', '""', 'null'].map((value) => containerWith(`entrypoint: ${value}`).Command)
  assert.deepEqual(commands, [[''], [''], undefined])
})

test("volumes_from mounts the other service's volumes, including anonymous ones", () => {
  const { services } = stackWith(
    'volumes_from: ["b:ro"], volumes: ["own:/own"]',
    `  b: { image: busybox, volumes: ["data:/data", /cache, "data:/own"] }\nvolumes: { data: , own: }`,
  )
  const mounts = services.map(({ TaskTemplate: task }) =>
    task?.ContainerSpec?.Mounts?.map(({ Source, ReadOnly }) => `${Source}${ReadOnly ? ':ro' : ''}`),
  )
  assert.deepEqual(mounts, [
    ['shop_data:ro', 'shop_b_cache:ro', 'shop_own'],
    ['shop_data', 'shop_b_cache', 'shop_data'],
  ])
})

test('restart_policy.condition accepts the values of restart', () => {
  const { TaskTemplate: task } = serviceWith('deploy: { restart_policy: { condition: unless-stopped } }')
  assert.deepEqual(task?.RestartPolicy, { Condition: 'any' })
})

test('legacy limit keys and platform take effect', () => {
  const { TaskTemplate: task } = serviceWith(
    'cpu_quota: 50000, mem_limit: 64m, memswap_limit: 96m, mem_swappiness: 0, platform: linux/arm64/v8',
  )
  assert.deepEqual(task?.Resources, {
    Limits: { NanoCPUs: 5e8, MemoryBytes: 2 ** 26 },
    SwapBytes: 2 ** 25,
    MemorySwappiness: 0,
  })
  assert.deepEqual(task.Placement, { Platforms: [{ OS: 'linux', Architecture: 'arm64' }] })
})

const b = '  b: { image: busybox, ports: ["127.0.0.2:80:80"] }\n'
const refusals: readonly (readonly [keys: string, rest: string, message: RegExp])[] = [
  ['network_mode: "service:b"', b, /:2: services.a.network_mode: .* put both services into one network/],
  ['networks: { default: { ipv4_address: 10.0.0.5 } }', '', /:2: .*ipv4_address: .* use the service's name/],
  ['ports: ["127.0.0.1:80:80"]', b, /:3: services.b.ports: service a publishes 80\/tcp too/],
  ['ports: ["127.0.0.1:80:80", "127.0.0.2:80:81"]', '', /:2: .* several ports of the container/],
  ['ports: ["80:80", "81:81", "80-81:82"]', '', /:2: .* widen the range/],
  ['ports: ["localhost:80:80"]', '', /:2: .* localhost is not an IP address/],
  ['ports: [{ target: 80, host_ip: 127.0.0.1, mode: host }]', '', /:2: .* remove the mode/],
  ['links: ["b:a"]', b, /:2: services.a.links: a would name both b and a/],
  ['links: [b], network_mode: bridge', b, /:2: services.a.links: .* remove network_mode/],
  ['volumes_from: [b]', b, /:2: services.a.volumes_from: .* mount a named volume in both/],
  [
    'volumes: ["./conf:etc:ro"]',
    '',
    /:2: services.a.volumes.0: etc is not an absolute path .* start it with/,
  ],
  ['volumes: ["m:/m"]', 'volumes: { m: }', /:2: services.a.volumes.0: .* give the volume a longer name/],
  ['tmpfs: [/run, tmp]', '', /:2: services.a.tmpfs.1: tmp is not an absolute path/],
  ['external_links: ["db:mysql"]', '', /:2: services.a.external_links: /],
  ['', '  A: { image: busybox }', /:2: services.a: would have the same name in a swarm as A/],
  ['configs: [c]', 'configs: { c: { content: "" } }', /:3: configs.c: is empty/],
  ['restart: sometimes', '', /:2: services.a.restart: unknown policy/],
  ['mem_limit: 64m, memswap_limit: 32m', '', /:2: services.a: memswap_limit includes the memory/],
  ['', 'networks: { default: { driver: macvlan } }', /:3: networks.default.driver: .* --config-from/],
  [
    '',
    'networks: { default: { driver_opts: { com.docker.network.bridge.enable_icc: "false" } } }',
    /:3: .*enable_icc: .* different networks/,
  ],
]

for (const [keys, rest, message] of refusals) {
  test(`${keys || rest} is refused with its line and a remedy`, () =>
    assert.throws(() => stackWith(keys, rest), message))
}

test('keys that are refused only for some values accept other values', () => {
  const keys =
    'runtime: runc, cgroup: private, external_links: [db, "x:x"], restart: "on-failure:3", post_start: []'
  assert.deepEqual(stackWith(keys).unused, [])
})

test('the size of a tmpfs may be a percentage of memory', () => {
  const [mount] = containerWith('tmpfs: ["/run:size=50%,uid=1"]').Mounts ?? []
  assert.deepEqual(mount?.TmpfsOptions, {
    Options: [
      ['size', '50%'],
      ['uid', '1'],
    ],
  })
})

test('several services may publish port 0, because the swarm chooses their numbers', () => {
  const { services } = stackWith('ports: ["0:80", "0:81"]', '  b: { image: busybox, ports: ["0:80"] }')
  assert.deepEqual(
    services.map(({ EndpointSpec }) => EndpointSpec?.Ports?.length),
    [2, 1],
  )
})

test('an ignored key outside of a service is listed with its whole path', () => {
  const { unused } = stackWith('', 'networks: { default: { ipam: { options: { a: b } } } }')
  assert.deepEqual(
    unused.map(({ key }) => key),
    ['networks.default.ipam.options'],
  )
})

test('memswap_limit includes the memory, and needs a memory limit', () => {
  const swap = (keys: string) => serviceWith(keys).TaskTemplate?.Resources?.SwapBytes
  assert.deepEqual(
    [-1, 0, 1000, 1500].map((sum) => swap(`mem_limit: 1000, memswap_limit: ${sum}`)),
    [-1, undefined, 0, 500],
  )
  assert.equal(swap('memswap_limit: 1000'), undefined)
  assert.throws(() => swap('mem_limit: 1000, memswap_limit: 999'), /includes the memory/)
})

test('a request for GPUs becomes the value of --gpus', () => {
  const label = (request: string) => serviceWith(`gpus: [${request}]`).Labels?.['skep.gpus']
  assert.deepEqual(
    [
      '{ driver: x }',
      '{ count: 0 }',
      '{ count: all, capabilities: [gpu, a, b] }',
      '{ device_ids: [a, b] }',
    ].map(label),
    ['all,driver=x', '0', 'all,"capabilities=a,b"', '"device=a,b"'],
  )
  assert.throws(() => label('{ count: 1 }, { count: 2 }'), /only once/)
})

test('restart may limit the attempts, and zero or negative limits mean none', () => {
  const task = (keys: string) => serviceWith(keys).TaskTemplate ?? {}
  assert.deepEqual(task('restart: "on-failure:3"').RestartPolicy, { Condition: 'on-failure', MaxAttempts: 3 })
  assert.deepEqual(task('restart: always').RestartPolicy, { Condition: 'any' })
  assert.deepEqual(task('pids_limit: -1, cpu_quota: 0').Resources, {})
  assert.deepEqual(task('cpu_quota: 50000, cpu_period: 0').Resources, { Limits: { NanoCPUs: 5e8 } })
})

test('two links may use one alias for different services only in different networks', () => {
  const link = (alias: string, network: string) =>
    stackWith(
      'links: ["b:db"], networks: [x, y]',
      [
        '  b: { image: busybox, networks: [x] }',
        `  c: { image: busybox, networks: [${network}] }`,
        `  d: { image: busybox, networks: [x, y], links: ["c:${alias}"] }`,
        'networks: { x: {}, y: {} }',
      ].join('\n'),
    )
  assert.throws(() => link('db', 'x'), /db would name both b and c/)
  assert.doesNotThrow(() => link('db', 'y'))
  assert.doesNotThrow(() => link('other', 'x'))
})

test('several services may publish one port in host mode', () => {
  const ports = 'ports: [{ target: 80, published: 80, mode: host }]'
  assert.equal(stackWith(ports, `  b: { image: busybox, ${ports} }`).services.length, 2)
})

test('only a seccomp profile in a file is refused', () => {
  for (const option of ['seccomp=my.json', 'seccomp:builtin.json'])
    assert.throws(() => stackWith(`security_opt: ["${option}"]`), /cannot send a seccomp profile/)
  for (const option of ['seccomp=unconfined', 'seccomp:builtin', 'label=seccomp:x'])
    assert.doesNotThrow(() => stackWith(`security_opt: ["${option}"]`))
})
