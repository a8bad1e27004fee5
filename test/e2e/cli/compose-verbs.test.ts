import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { skep } from '../../lib/clients/skep-cli.js'

// `whole-life` has real containers.

const composeFile = `
name: shop
services:
  web:
    image: web:\${TAG:-1}
    labels: { skep.sim.pull: '\${PULL:-0s}' }
    ports: ['\${PUBLIC:-8080}:80', '\${PRIVATE:-127.0.0.1:8081}:81']
    deploy: &quick { update_config: { monitor: 100ms, failure_action: pause } }
  db: { image: db:1, labels: { skep.sim.stop: 500ms }, volumes: [data:/data], deploy: *quick }
volumes: { data: }
`

test("Compose's verbs", async (t) => {
  const cluster = await TestCluster.start(1)
  t.after(() => cluster.stop())
  const node = cluster.node(1)
  const post = (path: string, body: object) => node.skepd.request('POST', path, { body })
  await post('/swarm/init', { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' })
  const COMPOSE_FILE = join(node.skepd.dir, 'compose.yaml')
  writeFileSync(COMPOSE_FILE, composeFile)
  async function run(line: string, expected = 0, variables = {}) {
    const { code, stdout, stderr } = await skep(node, line.split(' '), { COMPOSE_FILE, ...variables })
    assert.equal(code, expected, `${line}: ${stdout}${stderr}`)
    return stdout + stderr
  }
  const ps = async (names = '') =>
    (await run(`ps${names}`))
      .replaceAll(/ +((\d+|About a|Less than a) \w+ ago *)?/g, ' ')
      .trim()
      .split(/ ?\n/)
      .slice(1)
  const volumes = async () =>
    (await node.skepd.request('GET', '/volumes')).text.match(/(?<="Name":")\w+/g)?.sort()
  const otherStack = { 'com.docker.stack.namespace': 'db' }
  await post('/services/create', {
    Name: 'db_main',
    Labels: otherStack,
    TaskTemplate: { ContainerSpec: { Image: 'db:1' } },
  })
  await post('/volumes/create', { Name: 'data' })
  await run('deploy', 0, { TAG: '2' })

  await t.test('a port that loses an address gets new tasks, so that its clients are cut off', async () => {
    const plan = (ports: object, code = 10) => run('deploy --dry-run', code, { TAG: '2', ...ports })
    assert.match(await plan({ PUBLIC: '127.0.0.1:8080' }), /shop_web restarts/)
    assert.match(await plan({ PRIVATE: '127.0.0.2:8081' }), /shop_web restarts/)
    assert.doesNotMatch(await plan({ PRIVATE: '8081' }), /restarts/)
    await plan({}, 0)
  })

  await t.test(
    'a start brings back the deployed release and its replicas, also after a failed one',
    async () => {
      await run('deploy', 2, { TAG: '3', PULL: 'fail' })
      await run('scale web=5 web=2')
      assert.doesNotMatch(await run('restart'), /has failed|attention/)
      await run('stop')
      assert.deepEqual(await ps(' db'), ['shop_db db:1 - stopped -'])
      assert.match(await run('cp . db:/a', 1), /is in no volume/)
      assert.match((await node.skepd.request('GET', '/skep/v1/status')).text, / · 2 stopped"/)
      await run('start')
      assert.match(await run('status', 1), /deployment \d+ of shop has failed/)
      assert.deepEqual(await ps(), [
        'shop_db.1 db:1 node-1 running',
        'shop_web.1 web:2 node-1 running 8080:80, 127.0.0.1:8081:81',
        'shop_web.2 web:2 node-1 running 8080:80, 127.0.0.1:8081:81',
      ])
    },
  )

  await t.test('scripts get ports, names and images, and a kill lasts', async () => {
    assert.equal(await run('port web 80'), '0.0.0.0:8080\n')
    assert.equal(await run('port --index 2 web 81'), '127.0.0.1:8081\n')
    await run('port --protocol udp web 80', 1)
    assert.match(await run('images db'), /^shop_db\.1 +db:1 +[\da-f]{12}$/m)
    assert.match(
      await run('images --format json db'),
      /^\[\{"ID":"sha256:\w+","ContainerName":"shop_db.1","Repository":"db","Tag":"1"}]$/m,
    )
    assert.match(
      await run('ps --format json web'),
      /^(\{.*"Project":"shop","Service":"web","Image":"web:2","State":"running","Health":"","ExitCode":0,"Publishers":.*"PublishedPort":8080.*}\n){2}$/,
    )
    await run('kill web')
    assert.equal(await run('ps --services'), 'db\n')
    assert.equal(await run('ps --services --filter status=exited'), 'web\n')
    assert.match(await run('ps -aq web'), /^([\da-f]{64}\n){2}$/)
    assert.match(await run('rm', 1), /^- +service +shop_web\n[^]*add --force/)
    await run('start')
  })

  await t.test('a scaling asks before replicas share files', async () => {
    assert.match(await run('scale web=1 db=2', 1), /will share the files in \/data[^]*add --yes/)
    assert.equal((await ps()).length, 3)
    await run('scale -d --yes db=2')
    await run('scale -d db=3')
    await run('scale db=1')
  })

  await t.test('the volume of an inactive profile is deleted only with the name of its stack', async () => {
    const other = { COMPOSE_FILE: join(node.skepd.dir, 'profiles.yaml') }
    writeFileSync(other.COMPOSE_FILE, composeFile.replace('db: {', 'db: { profiles: [db],'))
    assert.doesNotMatch(await run('down -v --dry-run', 0, other), /^- .*shop_d/m)
    assert.match(await run('down -v --dry-run shop', 0, other), /^- +volume +shop_data/m)
    writeFileSync(other.COMPOSE_FILE, composeFile.replace('ports:', 'profiles: [web]\n    ports:'))
    assert.match(await run('down -v --dry-run', 0, other), /^- +volume +shop_data/m)
    // The service of the inactive profile stays, and so does the volume that it shares.
    writeFileSync(
      other.COMPOSE_FILE,
      composeFile
        .replace('ports:', 'volumes: [data:/d]\n    ports:')
        .replace('db: {', 'db: { profiles: [db],'),
    )
    assert.doesNotMatch(await run('down -v --dry-run', 0, other), /^- .*shop_d/m)
  })

  await t.test(
    'a second file of the project ends only its own services, and deletes no other data',
    async () => {
      const other = { COMPOSE_FILE: join(node.skepd.dir, 'tools.yaml') }
      writeFileSync(other.COMPOSE_FILE, 'name: shop\nservices: { tool: { image: tool } }')
      await run('deploy -d', 0, other)
      assert.match(await run('down --dry-run --remove-orphans tool', 0, other), /^- +service +shop_db/m)
      assert.match(await run('stop', 0, other), /^shop_tool +stopped/m)
      assert.match(await run('down -v', 0, other), /Removed service shop_tool[^]*skipping .*shop_db/)
      await run('stop', 0, other)
      assert.deepEqual(await ps(' db'), ['shop_db.1 db:1 node-1 running'])
      writeFileSync(other.COMPOSE_FILE, composeFile.replace('volumes: [data:/data],', ''))
      assert.match(await run('down -v --dry-run', 0, other), /^= +volume +shop_data.*no active service/m)
      writeFileSync(other.COMPOSE_FILE, composeFile.replace(':-1', ':?'))
      assert.match(await run('down -v --dry-run', 0, other), /^- +volume +shop_data/m)
      writeFileSync(other.COMPOSE_FILE, composeFile.replace('[data:/data]', '["${VOLUME:?}:/data"]'))
      assert.match(await run('down -v -y', 1, other), /VOLUME.*A full name needs no Compose file/)
    },
  )

  await t.test('a stop does not take included services for orphans if a variable is missing', async () => {
    const other = { COMPOSE_FILE: join(node.skepd.dir, 'including.yaml') }
    writeFileSync(other.COMPOSE_FILE, 'name: shop\ninclude: [included.yaml]')
    writeFileSync(join(node.skepd.dir, 'included.yaml'), composeFile.replace(':-1', ':?'))
    assert.doesNotMatch(await run('down --dry-run', 0, other), /skipping/)
    writeFileSync(other.COMPOSE_FILE, 'name: shop\ninclude: ["${FILE:?}"]')
    assert.match(await run('stop', 1, other), /A full name needs no Compose file/)
    assert.match(await run('down --dry-run shop', 0, other), /^- +network/m)
  })

  await t.test(
    'nothing is removed without consent, while it is in use, or by a name with two meanings',
    async () => {
      assert.match(await run('down -v shop', 1), /^- +volume +shop_data on node-1.* no backup$[^]*add --yes/m)
      assert.match(await run('volume rm shop_data -y', 1), /in use by shop_db: run 'skep down shop_db' first/)
      assert.match(await run('down db -y'), /Removed service shop_db/)
      assert.doesNotMatch((await node.skepd.request('GET', '/containers/json?all=1')).text, /shop_db/)
      assert.match(await run('down db -y'), /service db of project shop is not deployed/)
      assert.match(await run('volume rm data -y', 1), /can mean volume shop_data or data/)
      assert.match(await run('volume rm shop_data', 1), /^shop_data +node-1[^]*add --yes/m)
      assert.equal((await node.skepd.request('DELETE', '/skep/v1/volumes/shop_data?node=')).status, 400)
      assert.deepEqual(await volumes(), ['data', 'shop_data'])
    },
  )

  await t.test('a service without replicas does not pretend to start', async () => {
    await run('scale -d db_main=0')
    for (const verb of ['start', 'restart'])
      assert.match(await run(`${verb} db_main`, 1), /run 'skep scale db_main=1'/)
    await run('scale -d db_main=1')
  })

  await t.test('a volume that was listed as staying is not deleted with a second stack', async () => {
    await post('/services/create', {
      Name: 'report_main',
      Labels: { 'com.docker.stack.namespace': 'report' },
      Mode: { Replicated: { Replicas: 0 } },
      TaskTemplate: {
        ContainerSpec: { Image: 'db:1', Mounts: [{ Type: 'volume', Source: 'shop_data', Target: '/in' }] },
      },
    })
    assert.match(await run('down report shop -v -y'), /stays: it is shared[^]*Removed stack shop/)
    assert.deepEqual(await volumes(), ['data', 'shop_data'])
    await run('deploy --change-variable PULL --change-variable TAG')
  })

  await t.test('an empty name means nothing, and a copy keeps to its node', async () => {
    assert.match(await run('down -y ', 1), /no such stack/)
    assert.match(await run('cp --node node-1 --index 9 web:/a .', 1), /no running replica 9 on node-1/)
  })

  await t.test('volumes stay, until a later command deletes them', async () => {
    assert.match(await run('down -y'), /^= +volume +shop_data on node-1/m)
    assert.deepEqual(await volumes(), ['data', 'shop_data'])
    await run('down shop -v -y')
    assert.deepEqual(await volumes(), ['data'])
    assert.equal(await run('down -v'), 'Stack shop has nothing to remove.\n')
    assert.deepEqual(await ps(' db_main'), ['db_main.1 db:1 node-1 running'])
  })

  await t.test(
    "the project's names never reach another stack or volume, even if its files have faults",
    async () => {
      assert.match(await run('volume rm data -y', 1), /means volume shop_data in this directory, and no node/)
      assert.match(await run('cp dump.sql db:/tmp', 1), /service db of project shop is not deployed/)
      const other = { COMPOSE_FILE: join(node.skepd.dir, 'other.yaml') }
      for (const [text, code, refusal] of [
        ['include: [compose.yaml]', 0, /is not deployed/],
        [composeFile.replace(':-1', ':?'), 0, /is not deployed/],
        [`${composeFile}oops: [`, 1, /other\.yaml:\d+/],
      ] as const) {
        writeFileSync(other.COMPOSE_FILE, text)
        assert.match(await run('down db -y', code, other), refusal)
      }
      await run('down db_main --dry-run', 0, other)
      assert.match(await run('down db -y', 1, { COMPOSE_ENV_FILES: 'missing.env' }), /missing\.env/)
      assert.deepEqual(await volumes(), ['data'])
    },
  )

  await t.test('anonymous volumes go with their project', async () => {
    const other = { COMPOSE_FILE: join(node.skepd.dir, 'anonymous.yaml'), COMPOSE_PROJECT_NAME: 'anonymous' }
    writeFileSync(
      other.COMPOSE_FILE,
      'services: { a.b: { image: a, volumes: [/d], deploy: { mode: global, update_config: { monitor: 100ms } } } }',
    )
    await run('deploy', 0, other)
    await run('down', 0, other)
    assert.match(await run('down -v', 0, other), /^- +volume +anonymous_a-b_d-/m)
  })

  await t.test(
    'a service keeps its anonymous volume when one with a shorter name loses its own',
    async () => {
      const other = { COMPOSE_FILE: join(node.skepd.dir, 'pair.yaml'), COMPOSE_PROJECT_NAME: 'pair' }
      writeFileSync(other.COMPOSE_FILE, 'services: { a: &a { image: a, volumes: [/d] }, a_copy: *a }')
      await run('up -d', 0, other)
      const list = await run('down -v --dry-run a', 0, other)
      assert.match(list, /^- +volume +pair_a_d-/m)
      assert.doesNotMatch(list, /a_copy|stays/)
    },
  )

  await t.test('--timeout shortens or extends the grace period of each container', async () => {
    const other = { COMPOSE_FILE: join(node.skepd.dir, 'slow.yaml'), COMPOSE_PROJECT_NAME: 'slow' }
    const slow = { image: 'a', stop_grace_period: '1h', labels: { 'skep.sim.stop': '1h' } }
    const db = { ...slow, stop_grace_period: '0s', labels: { 'skep.sim.stop': '400ms' } }
    writeFileSync(
      other.COMPOSE_FILE,
      JSON.stringify({ services: { web: { ...slow, depends_on: ['db'] }, db } }),
    )
    await run('up -d', 0, other)
    await run('restart -t 0 web', 0, other)
    await run('stop -t 2', 0, other)
    assert.match(
      await run('ps -a --format json', 0, other),
      /"db".*"ExitCode":(?!137).*\n.*"web".*"ExitCode":137/,
    )
    await run('start', 0, other)
    await run('down -t 0', 0, other)
  })

  await t.test('a restart waits for the dependents that restart too', async () => {
    const other = { COMPOSE_FILE: join(node.skepd.dir, 'linked.yaml'), COMPOSE_PROJECT_NAME: 'linked' }
    const link = 'depends_on: { db: { condition: service_started, restart: true } }'
    writeFileSync(other.COMPOSE_FILE, composeFile.replace(/ports:.*/, link))
    await run('deploy', 0, other)
    assert.match(await run('restart db', 0, other), /^linked_web +running/m)
    const { text } = await node.skepd.request('POST', '/skep/v1/services/linked_db/restart?wait=true')
    assert.match(text, /"serviceName":"linked_web"[^}]*"state":"converged"/)
  })

  await t.test('a restart succeeds after a crashing release and its rollback', async () => {
    const other = { COMPOSE_FILE: join(node.skepd.dir, 'crash.yaml'), COMPOSE_PROJECT_NAME: 'crash' }
    const release = (command: string) =>
      writeFileSync(
        other.COMPOSE_FILE,
        `services: { web: { image: web, command: '${command}', labels: { skep.sim.pull: 300ms },
  deploy: { update_config: { monitor: 500ms, order: stop-first, failure_action: rollback } } } }`,
      )
    release('serve')
    await run('deploy', 0, other)
    release('false')
    await run('deploy', 2, other)
    await run('rollback', 0, other)
    await run('restart web', 0, other)
  })

  await t.test('a rollback refuses a name that means both a stack and a service', async () => {
    await run('-p db deploy --detach')
    assert.match(await run('rollback db --to 1', 1), /can mean stack db or service shop_db/)
    await run('history db', 0, { COMPOSE_PROJECT_NAME: 'db' })
  })
})
