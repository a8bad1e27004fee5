import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { keepVolumes } from '../../../../src/cli/deploy/image-volumes.js'
import { mountsOf, type PathContent } from '../../../../src/cli/compose/files/binds.js'
import { keptTargets, withKeptVolumes } from '../../../../src/cli/compose/files/kept-volumes.js'
import { constraintsOf } from '../../../../src/cli/compose/files/on-node.js'
import { placeBinds, type PlacedBinds } from '../../../../src/cli/compose/files/place.js'
import { withLocalDataLabels } from '../../../../src/cli/compose/stack/local-data.js'
import { toStack } from '../../../../src/cli/compose/stack/stack.js'
import { unpackFiles, type ShippedEntry } from '../../../../src/model/shipped-files.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { projectOfText } from './stack-of.js'

const access = { mode: 0o644, uid: 0, gid: 0 }
const entry = (path: string, data: string | Buffer): ShippedEntry => ({
  ...access,
  path,
  kind: 'file',
  data: Buffer.from(data),
})
const file = (data: string | Buffer): PathContent => ({ kind: 'entries', entries: [entry('.', data)] })
const folder = (name: string): PathContent => ({
  kind: 'entries',
  entries: [{ ...entry('.', ''), kind: 'folder' }, entry(`./${name}`, 'text')],
})

const disk: Readonly<Record<string, PathContent>> = {
  'nginx.conf': file('events {}'),
  'acme.json': file('{}'),
  'sentinel.conf': file('port 26379'),
  'app.db': file('SQLite\0'),
  touched: file(''),
  big: file(randomBytes(510_000)),
  half: file(randomBytes(400_000)),
  other: file(randomBytes(400_000)),
  src: folder('main.js'),
  nginx: folder('templates'),
  sites: folder('default.conf.template'),
  blank: folder('.gitkeep'),
  huge: { kind: 'unshippable', reason: 'is huge' },
}

interface Situation {
  readonly onManager?: boolean
  readonly before?: PlacedBinds
  readonly directory?: string
  readonly disk?: typeof disk
  /** More YAML keys for each service. */
  readonly keys?: string
}

/**
 * Runs `placeBinds` on a Compose file with one service per line.
 * @param mounts the `volumes` of the services s0, s1, and so on.
 */
function place(mounts: readonly string[], situation: Situation = {}): Promise<PlacedBinds> {
  const { onManager = false, before, directory = '/project' } = situation
  const lines = mounts.map(
    (volumes, at) => `  s${at}: { ${situation.keys ?? 'image: a'}, volumes: [${volumes}] }`,
  )
  const device = 'volumes: { bound: { driver_opts: { type: none, o: bind, device: ./src } } }'
  const external = ['secrets: { key: { external: true } }', 'configs: { ini: { external: true } }']
  const project = projectOfText(
    ['services:', ...lines, device, ...external].join('\n'),
    { HOME: '/home' },
    directory,
  )
  return placeBinds(project, toStack(project, () => undefined).services, {
    read: (path) => ({ ...disk, ...situation.disk })[path.split('/').at(-1) ?? ''] ?? { kind: 'missing' },
    exists: (path) => path === '/srv/here',
    compare: () => Promise.resolve({ nodeId: 'n1', hostname: 'node-1', same: onManager }),
    deployed: (before?.services ?? []).map((spec) => ({ spec, nodeId: 'n2' })),
  })
}

function outcome(spec: ServiceSpec): string {
  const [mount] = mountsOf(spec)
  if (mount === undefined) return 'shipped'
  return constraintsOf(spec)[0] ?? (mount.BindOptions?.CreateMountpoint === true ? 'created' : 'plain')
}

const pinned = 'node.id==n1'
const cases: readonly (readonly [mount: string, onManager: string | RegExp, onLaptop: string | RegExp])[] = [
  ['./nginx.conf:/a:ro', 'shipped', 'shipped'],
  ['./nginx.conf:/a', 'shipped', 'shipped'],
  ['/project/nginx.conf:/a', 'shipped', 'shipped'],
  ['../nginx.conf:/a', 'shipped', 'shipped'],
  ['~/nginx.conf:/a', 'shipped', 'shipped'],
  ['./src:/app:ro', 'shipped', 'shipped'],
  ['./src:/docker-entrypoint-initdb.d', 'shipped', 'shipped'],
  ['./touched:/a:ro', 'shipped', 'shipped'],
  ['./absent:/a:ro', 'shipped', 'shipped'],
  ['./nginx.conf:/a:rw', pinned, /is writable/],
  [
    './src:/app',
    pinned,
    /compose.yaml:2: services.s0.volumes.0: .\/src is writable, .* node-1 does not have it. Add :ro/,
  ],
  ['./acme.json:/a', pinned, /is writable/],
  ['./sentinel.conf:/usr/local/etc/redis/sentinel.conf', pinned, /is writable/],
  ['./app.db:/a', pinned, /is writable/],
  ['./touched:/a', pinned, /is writable/],
  ['./big:/a:ro', pinned, /is larger than 500 kB/],
  ['./huge:/a:ro', pinned, /is huge/],
  ['./blank:/data', pinned, 'created'],
  ['./absent:/data', 'created', 'created'],
  ['{ type: bind, source: ./absent, target: /a }', /cannot find .\/absent/, /set bind.create_host_path/],
  ['bound:/data', pinned, /:3: volumes.bound.driver_opts.device: node-1 does not have/],
  ['/srv/absent:/data', 'created', 'created'],
  ['/srv/here:/data', 'plain', 'plain'],
  ['/var/run/docker.sock:/a', 'plain', 'plain'],
  ['/etc/localtime:/a', 'plain', 'plain'],
  ['/proc:/host/proc:ro', 'plain', 'plain'],
]

for (const [mount, ...expected] of cases) {
  test(`${mount}: ${expected.join(' on a manager, ')} on a laptop`, async () => {
    for (const [at, desired] of expected.entries()) {
      const placing = place([mount], { onManager: at === 0 })
      if (typeof desired !== 'string') await assert.rejects(placing, desired)
      else {
        const before = await placing
        assert.deepEqual(before.services.map(outcome), [desired])
        assert.equal(before.notes.length, 1)
        assert.deepEqual(
          (await place([mount], { before, onManager: at === 0 })).services,
          before.services,
          'a second deployment',
        )
      }
    }
  })
}

test('a mount without :ro is not shipped if the service appears to write to it', async () => {
  const shell = (script: string) => `image: a, command: [sh, -c, ${JSON.stringify(script)}]`
  const [conf, folder, templates] = [
    './nginx.conf:/c/a',
    './src:/etc/nginx/conf.d',
    './half:/etc/nginx/templates/a:ro',
  ]
  const services: readonly (readonly [keys: string, mounts: string, outcome: string])[] = [
    [shell("envsubst '$$HOST' < /c/a.in > /c/a && nginx"), conf, pinned],
    [shell('envsubst < /c/a > /c/a.out && nginx'), conf, 'shipped'],
    [shell('echo x >>"/c/a"'), conf, pinned],
    [shell('echo x >/c/a'), `${conf}:ro`, 'shipped'],
    [`${shell('echo x | tee a')}, working_dir: /c`, conf, pinned],
    [shell('tee /b </c/a'), conf, 'shipped'],
    [shell('chown -R app /c; app'), conf, pinned],
    [shell('chown app /c; app /c/a'), conf, 'shipped'],
    ['image: a, entrypoint: chmod 600 /c/a', conf, pinned],
    [shell('cp /b /c/a'), conf, pinned],
    [shell('cp -R /c/a /c'), conf, 'shipped'],
    [shell('sed -i s/a/b/ /etc/nginx/conf.d/a'), folder, pinned],
    [shell('sed s/a/b/ /etc/nginx/conf.d/a'), folder, 'shipped'],
    ['image: nginx', folder, 'shipped'],
    ['image: nginx', `${folder}, ${templates}`, pinned],
    ['image: nginx, environment: [NGINX_ENVSUBST_OUTPUT_DIR=/tmp]', `${folder}, ${templates}`, 'shipped'],
    ['image: "nginxproxy/nginx-proxy:1.6"', folder, pinned],
    ['image: nginxproxy/nginx-proxy', './src:/etc/nginx/certs', 'shipped'],
    ['image: nginx', './nginx:/etc/nginx', pinned],
    ['image: nginx', './sites:/etc/nginx/conf.d', pinned],
    ['image: nginx', './sites:/etc/nginx/templates', 'shipped'],
    ['image: influxdb', './nginx.conf:/etc/influxdb2/config.yml', pinned],
    ['image: certbot/certbot', './src:/usr/share/nginx/html', pinned],
  ]
  for (const [keys, mounts, desired] of services) {
    const placed = await place([mounts], { keys, onManager: true })
    assert.deepEqual(placed.services.map(outcome), [desired], `${keys} with ${mounts}`)
  }
})

test("services share one archive, and a stack's archives have a total size limit", async () => {
  assert.equal((await place(['./half:/a:ro', './half:/b:ro'])).secrets.length, 1)
  await assert.rejects(place(['./half:/a:ro', './other:/b:ro']), /:3: .* and the other files are larger/)
})

test('an archive contains the mount points of nested mounts', async () => {
  const { secrets } = await place(['./src:/app:ro, /app/node_modules, ./nginx.conf:/app/conf/a'])
  const entries = await unpackFiles(Buffer.from(secrets[0]?.Data ?? '', 'base64'))
  assert.deepEqual(
    entries.map(({ path, kind }) => `${path} ${kind}`),
    ['. folder', './main.js file', './conf folder', './conf/a file', './node_modules folder'],
  )
})

test('a service that reads what another one writes runs on the same node', async () => {
  const shared = ['./certs:/a', './certs/live:/a:ro']
  assert.deepEqual((await place(shared)).services.map(outcome), [pinned, pinned])
  const before = await place(['./certs:/a'])
  assert.deepEqual((await place(shared, { before })).services.map(outcome), ['node.id==n2', 'node.id==n2'])
  assert.deepEqual((await place(['./certs:/a', './certs:/b'])).services.map(outcome), ['created', 'created'])
})

test('a second deployment does not spread a constraint to services that share another folder', async () => {
  const mounts = ['./src:/app, ./absent:/data', './absent:/data']
  const before = await place(mounts, { onManager: true })
  assert.deepEqual((await place(mounts, { before, onManager: true })).services, before.services)
})

test('data stays on its node when it grows, and when another machine deploys', async () => {
  const mounts = ['./absent:/data', './touched:/a']
  const before = await place(mounts, { onManager: true })
  const grown = { absent: folder('rows'), touched: file('text') }
  assert.deepEqual((await place(mounts, { before, onManager: true, disk: grown })).services, before.services)
  assert.deepEqual((await place(mounts, { before, directory: '/home/bob' })).services, before.services)
  assert.match((await place(mounts, { before })).notes[1] ?? '', /the files on this machine are not used/)
  const moved = await place(mounts, { before, directory: '/srv/moved', onManager: true })
  assert.equal(moved.services.flatMap(mountsOf)[0]?.Source, '/srv/moved/absent')
})

test('volumes of the image and anonymous volumes get a name for each replica, unless a mount hides them', async () => {
  const [spec = {}] = (await place(['/cache, ./src:/app:ro, /srv/here:/logs'])).services
  const kept = withKeptVolumes(spec, ['/data/', '/app', '/logs/', '/cache'])
  assert.deepEqual(keptTargets(kept), ['/cache', '/data'])
  assert.match(mountsOf(kept)[2]?.Source ?? '', /^shop_s0_data-\w{6}\.\{\{\.Task\.Slot\}\}$/)
  assert.equal(withLocalDataLabels(withKeptVolumes({}, ['/data'])).Labels?.['skep.sticky'], 'require')
  assert.deepEqual(mountsOf(withKeptVolumes({ Labels: { 'skep.sticky': 'off' } }, ['/data'])), [])
})

test('a redeployment keeps the volumes that running tasks use', async () => {
  const spec = { Name: 'db', TaskTemplate: { ContainerSpec: { Image: 'a' } } }
  const kept = withKeptVolumes(spec, ['/data'])
  const keep = (
    found: { paths: string[] } | { failure: string },
    before: ServiceSpec,
    isUnchanged: boolean,
  ) =>
    keepVolumes(spec, new Map([['a', found]]), [{ spec: before, nodeId: 'n1' }], () =>
      Promise.resolve(isUnchanged),
    )
  assert.deepEqual((await keep({ failure: 'no registry' }, kept, false)).spec, kept)
  assert.match(
    (await keep({ paths: ['/data'] }, kept, false)).notes.join(),
    /^db: each replica keeps its data/,
  )
  const first = await keep({ paths: ['/data'] }, spec, false)
  assert.deepEqual(first.spec, kept)
  assert.match(first.notes.join(), /^db: its new tasks start without the data that is in \/data now/)
  assert.deepEqual(await keep({ paths: ['/data'] }, spec, true), {
    spec,
    notes: ['db: its next update loses the data in /data. Copy it to a named volume first'],
  })
})

test('the plan warns of data in a temporary folder of the node', async () => {
  const warnings = async (directory: string) => {
    const { notes } = await place(['./data:/a', './src:/b:ro', '/run/app:/c'], { directory })
    return notes.filter((note) => note.includes('a reboot may delete'))
  }
  assert.match(
    (await warnings('/tmp/build')).join('\n'),
    /^shop_s0: .\/data is \/tmp\/build\/data on the node.*$/,
  )
  assert.deepEqual(await warnings('/home/build'), [])
})

test('archives that reach the size limits exactly are shipped', async (t) => {
  const sizes = [500_000, 250_000]
  const byteLength = Buffer.byteLength.bind(Buffer)
  t.mock.method(Buffer, 'byteLength', (text: string, encoding?: BufferEncoding) =>
    encoding === 'base64' ? sizes.shift() : byteLength(text, encoding),
  )
  assert.equal((await place(['./src:/a:ro', './nginx.conf:/b:ro'])).secrets.length, 2)
  assert.deepEqual(sizes, [])
})

test('the plan says what happens to each bind mount', async () => {
  const notes = async (mounts: readonly string[], situation?: Situation) =>
    (await place(mounts, situation)).notes.map((note) => note.replace(/^\S+ \S+ /, ''))
  const single = {
    './absent:/a:ro': 'does not exist, so the service gets an empty folder',
    './src:/a:ro': 'is shipped with the stack',
    './nginx.conf:/a': 'is shipped with the stack, read-only. If the container must write to it, add :rw',
    './src:/a': 'is on node-1, so the service runs there',
    'bound:/a': 'is on node-1, so the service runs there',
    './absent:/a': 'is created on the node of the first task',
    '/srv/here:/a': 'is a path of the node that runs the task',
    '/srv/absent:/a': 'is a path of the node that runs the task, and is created if it is missing',
  }
  for (const [mount, note] of Object.entries(single))
    assert.deepEqual(await notes([mount], { onManager: true }), [note])
  const shared = 'is created on node-1, where all services that share it run'
  assert.deepEqual(await notes(['./absent:/a', './absent/sub:/a']), [shared, shared])
  const before = await place(['./src:/a'], { onManager: true })
  const stays = 'stays on the node that has it'
  assert.deepEqual(await notes(['./src:/a'], { before, onManager: true }), [stays])
  assert.deepEqual(await notes(['./src:/a'], { before }), [
    `${stays}: the files on this machine are not used`,
  ])
})

test('an archive contains the mount points of secrets and configs', async () => {
  const { secrets } = await place(['./src:/run:ro'], {
    keys: 'image: a, secrets: [key], configs: [{ source: ini, target: /run/ini }]',
  })
  const entries = await unpackFiles(Buffer.from(secrets[0]?.Data ?? '', 'base64'))
  assert.deepEqual(entries.flatMap(({ path, kind }) => (kind === 'file' ? path : [])).sort(), [
    './ini',
    './main.js',
    './secrets/key',
  ])
})
