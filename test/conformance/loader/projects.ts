// Generates small Compose projects: one odd scalar, or a few keys that several files set in different ways.
import { seededRandom } from '../../lib/fakes/simulated-env.js'

/** The texts of a project's files, by their relative paths. Compose reads `compose.yaml`, then `override.yaml`. */
export type ProjectFiles = Readonly<Record<string, string>>

type Choose = <T>(items: readonly T[]) => T

/** Splits alternatives, which ` | ` or a new line separates. */
const oneOf = (text: string) => text.split(/ \| |\n\s*/)

const inherited = oneOf('constructor | __proto__ | toString | valueOf')

const numbers =
  oneOf(`0 | 1 | -1 | +7 | 010 | -010 | 089 | 0o17 | 0x1F | 0X1f | -0x1 | 0b101 | 1_000 | 1_ | _1 | -0
  1.0 | 1.10 | .5 | 5. | 1e3 | 12e6 | 1E-7 | 0.0001 | 1234567.5 | 1e999 | .inf | -.Inf | .nan | 1:30 | 1.2.3
  9007199254740993 | 1234567890123456789 | 18446744073709551615 | 123456789012345678901234`)
const words = oneOf(`true | True | TRUE | tRue | false | yes | No | on | off | y | null | Null | ~ | '' | é
  2024-01-02 | 2024-1-2 | 2024-13-45 | 2024-01-02T03:04:05Z | 2024-01-02 03:04:05 | a=b | a#b | a b
  !!str 010 | !!int "7" | !!float 1 | !!binary aGk= | !override 010 | !override true`)
const variables =
  oneOf(`$SET | $$SET | $$$SET | a$ | $1 | $UNSET | \${SET}s | \${EMPTY:-a} | \${EMPTY-a} | \${SET:+a}
  \${EMPTY+a} | \${UNSET:-\${SET}} | \${UNSET:-{a}} | \${SET:-a}} | \${UNSET:?a} | \${SET?a} | \${} | \${SET
  \${UNSET:-$$} | \${UNSET:-a}-\${SET:+b} | \${SET:1} | $constructor | \${__proto__:-a}`)
const commands =
  oneOf(String.raw`a  b | a "b c" | a '' b | a b\ c | a "b\"c" | a "b\nc" | a 'b\c' | a\tb | a && b
  a 2>b | a "b | a (b) | a $$(b c) | a b"c d"e`)
const ports =
  oneOf(`80 | 22:22 | 80-81 | 8080:80/UDP | 8000-8001:80-81 | 8000-8009:80 | 127.0.0.1::80 | :80 | 0:80
  "[::1]:80:80" | ::1:80:80 | 80:80/quic | 70000:80 | localhost:80:80 | 080:80`)
const mounts =
  oneOf(`/a | data:/a/ | ./b:/a:ro | ../b:/a:ro,rw | ~/b:/a:z | /b/:/a:rshared | data:/a:nocopy | .:/a
  data:/a:cached | data:/a: | absent:/a`)
const envValues =
  oneOf(String.raw`a #b | "a #b" #c | 'a\nb' | "a\nb" | a\nb | "a\"b" | 'a\'b' | "\$SET" | '$SET'
  "a\\b" | "a\qb" | " a " | a"b" | "a | #a`)

function scalarProject(choose: Choose): ProjectFiles {
  const amount = () => choose(oneOf('0 | 1 | 90 | 1.5 | .5 | 2. | 010 | -1 | +1 | 1e3 | 0.57'))
  const duration = () => amount() + choose(oneOf('ns | us | ms | s | m | h | d | w | d12h | m30s | S | y | '))
  const size = () => amount() + choose(oneOf('b | k | kb | M | MiB | g | G |  g | Gi | t | x | '))
  const anything = () => choose([...numbers, ...words, ...variables, ...inherited])
  const [places, scalar] = choose<readonly [string, () => string]>([
    ['environment: { A: *v } | labels: { a: *v } | build: { context: ., args: { A: *v } }', anything],
    ['environment: { A: *v } | sysctls: { a: *v } | logging: { options: { a: *v } }', () => choose(numbers)],
    ['user: *v | command: [*v] | group_add: [*v] | read_only: *v | dns: [*v]', anything],
    [
      `cpus: *v | pids_limit: *v | deploy: { replicas: *v } | ulimits: { nofile: *v }
      secrets: [{ source: key, mode: *v }] | volumes: [{ type: tmpfs, target: /a, tmpfs: { mode: *v } }]`,
      () => choose(oneOf('0 | 2 | +7 | 010 | 0440 | 440 | 0o17 | 0x1F | 1_000 | 1.0 | .5 | 1e3 | a')),
    ],
    [
      'healthcheck: { interval: *v } | stop_grace_period: *v | deploy: { update_config: { delay: *v } }',
      duration,
    ],
    ['mem_limit: *v | shm_size: *v | deploy: { resources: { limits: { memory: *v } } }', size],
    ['command: *v | healthcheck: { test: *v }', () => choose(commands)],
    ['ports: [*v]', () => choose(ports)],
    ['volumes: [*v]', () => choose(mounts)],
  ])
  const text = scalar()
  const value = choose([text, text, JSON.stringify(text)])
  return {
    'compose.yaml': `x-v: &v ${value}\n${services({ web: [image, choose(oneOf(places))] })}${resources}`,
  }
}

function envFileProject(choose: Choose): ProjectFiles {
  const line = () =>
    choose(['A', 'export A', 'a.b', ...inherited]) +
    choose(['=', '=', ' = ', ': ']) +
    choose([...envValues, ...variables])
  const key = choose(oneOf('env_file: a.env | env_file: [b.env, a.env] | label_file: a.env'))
  return { 'compose.yaml': services({ web: [image, key] }), 'a.env': `${line()}\n${line()}\nSET\n` }
}

const pairs = `{ SET: dev } | [SET] | { SET: } | [SET=] | { UNSET: 1.50 } | [UNSET] | [SET=a=b, B=1] | { SET: !reset }
  { constructor: a } | [__proto__=b] | { __proto__: c, toString: } | [] | {}`

/** The ways to write each key of a service. Some are complete only together with another. */
const forms = Object.entries({
  environment: pairs,
  labels: pairs,
  sysctls: '{ a: 1 } | [a=2, b=3] | { constructor: 1 }',
  build: `. | ./b | { context: ., args: { SET: dev } } | { context: ., args: [SET, UNSET] } | { target: a }
    { dockerfile: b } | { args: { UNSET: a } } | { tags: [a] }`,
  command: `a b | [a, a] | [] | ''`,
  entrypoint: `a | [b] | []`,
  user: `a | b | ''`,
  ports: `[80] | ['80:80'] | ['0.0.0.0:80:80'] | ['127.0.0.1:80:80'] | ['80-81:80-81'] | ['80:80/udp'] | []
    [{ target: 80, published: '80', mode: host }]`,
  expose: `[80] | ['80', 81]`,
  volumes: `['data:/a'] | ['./b:/a:ro'] | ['./c:/a/'] | [/b] | [{ type: tmpfs, target: /a }] | ['constructor:/c']
    ['__proto__:/c'] | [{ type: bind, source: ./d, target: /b }]`,
  tmpfs: `/t | [/t, /u] | ['/v:size=1m'] | ['/v:size=2m']`,
  secrets: '[key] | [{ source: key, target: a }] | [{ source: key, mode: 0400 }] | [constructor]',
  devices: `[/dev/a] | ['/dev/b:/dev/a:r']`,
  networks: `[back] | [default, constructor] | { back: } | { back: { aliases: [a] } } | { back: { aliases: [b] } }
    { __proto__: { aliases: [a] } } | { back: !reset }`,
  depends_on: `[db] | { db: { condition: service_healthy } } | { db: { restart: true } } | { db: } | [constructor]
    { db: { condition: service_started, required: false } } | { db: { required: false } } | { db: !reset }`,
  ulimits: '{ nofile: 5 } | { nofile: { soft: 1, hard: 9 } } | { nofile: { soft: 2 } } | { nproc: 3 }',
  healthcheck: '{ test: a } | { test: [CMD, b, b] } | { interval: 1d } | { disable: true } | { interval: }',
  logging: `{ driver: a, options: { b: c } } | { driver: d } | { options: { e: 1 } } | { options: { b: } }`,
  deploy: `{ replicas: 2 } | { replicas: } | { labels: [a=b] } | { labels: { a: } } | { resources: !reset }
    { placement: { constraints: [a==b] } } | { placement: { constraints: !override [c==d] } }
    { resources: { limits: { cpus: .5 } } } | { resources: { limits: { memory: 1g } } }`,
  extra_hosts: `['a:10.0.0.1'] | [a=10.0.0.2] | { b: '::1' } | { constructor: [10.0.0.3] }`,
  dns: `a | [a, b] | ['']`,
  cap_add: '[A] | [B, A]',
  dns_opt: `['ndots:1'] | ['ndots:2', rotate]`,
  dns_search: 'a | [b, a]',
  security_opt: '[a=b] | [a=c]',
  group_add: '[a] | [b]',
  links: `[db] | ['db:a']`,
  post_start: '[{ command: a }] | [{ command: [b, b] }]',
  env_file: 'b.env | [b.env, .env] | [{ path: absent.env, required: false }]',
})

const image = 'image: a'
const others = { db: [image], constructor: [image] }
const resources = `volumes: { data: , constructor: , __proto__: }
networks: { back: , constructor: , __proto__: }
secrets: { key: { file: ./key }, constructor: { file: ./key } }
`

function services(all: Readonly<Record<string, readonly string[]>>): string {
  const lines = Object.entries(all).flatMap(([name, keys]) => [`${name}:`, ...keys.map((key) => `  ${key}`)])
  return `services:\n${lines.map((line) => `  ${line}\n`).join('')}`
}

function mergedProject(choose: Choose): ProjectFiles {
  const keys = [...new Set([choose(forms), choose(forms)])]
  let anchors = 0
  const plain = () => keys.map(([key, values]) => `${key}: ${choose(oneOf(values))}`)
  const changes = () =>
    keys.flatMap(([key, values], at) => {
      const form = choose(oneOf(values))
      const tagged = form.includes('!') ? [] : [`!override ${form}`, '!reset []']
      const value = choose([form, form, form, form, form, 'null', ...tagged])
      const name = `a${anchors++}`
      const merged = [`x-${name}: &${name} { ${key}: ${value} }`, `<<: *${name}`]
      const direct = [`${key}: ${value}`]
      return choose([
        direct,
        [`x-${name}: &${name} ${value}`, `${key}: *${name}`],
        at === 0 ? merged : direct,
      ])
    })
  const base = [image, ...plain()]
  const name = choose(['web', 'web', '__proto__', 'toString'])
  const main = (all: Parameters<typeof services>[0]) => services({ ...all, ...others }) + resources
  const override = services({ [name]: changes() })
  const heir = ['extends: base', ...changes()]
  const fromFile = (service: string) => [
    `extends: { file: sub/base.yaml, service: ${service} }`,
    ...changes(),
  ]
  return choose<ProjectFiles>([
    { 'compose.yaml': main({ [name]: base }), 'override.yaml': override },
    { 'compose.yaml': `${main({ [name]: base })}---\n${override}` },
    { 'compose.yaml': main({ base, [name]: heir }) },
    { 'compose.yaml': main({ base, [name]: heir }), 'override.yaml': override },
    { 'compose.yaml': main({ [name]: fromFile('base') }), 'sub/base.yaml': services({ base }) },
    { 'compose.yaml': main({ [name]: fromFile('heir') }), 'sub/base.yaml': services({ base, heir }) },
    { 'compose.yaml': `include: [b.yaml]\n${services({ [name]: heir })}`, 'b.yaml': main({ base }) },
    { 'compose.yaml': 'include: [b.yaml]', 'b.yaml': main({ [name]: base }), 'override.yaml': override },
  ])
}

const subnetLists = `[{ subnet: 10.5.0.0/24 }] | [{ subnet: 10.6.0.0/24 }] | [{ subnet: 10.5.0.0/24, gateway: 10.5.0.9 }]
  [{ subnet: 10.5.0.0/24, ip_range: 10.5.0.0/25 }] | [{ subnet: 10.6.0.0/24 }, { subnet: 'fd00::/64' }]`

function networkProject(choose: Choose): ProjectFiles {
  const network = () => `networks: { default: { ipam: { config: ${choose(oneOf(subnetLists))} } } }\n`
  return { 'compose.yaml': services({ web: [image] }) + network(), 'override.yaml': network() }
}

export function generateProject(seed: number): ProjectFiles {
  const random = seededRandom(seed)
  const choose: Choose = (items) => {
    const item = items[Math.floor(random() * items.length)]
    if (item === undefined) throw new Error('nothing to choose from')
    return item
  }
  const kinds = [scalarProject, mergedProject]
  return {
    '.env': 'SET=prod\nEMPTY=\n',
    'b.env': 'SET=file\nUNSET=file\n',
    'sub/.env': 'SET=sub\n',
    'sub/b.env': 'B=sub\n',
    ...choose([...kinds, ...kinds, ...kinds, envFileProject, networkProject])(choose),
  }
}
