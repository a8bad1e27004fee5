import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TestBrowser } from '../../lib/clients/browser.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { startUi } from '../../lib/clients/ui-process.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { pageSteps } from './page-steps.js'

test("the dashboard's actions do what their dialogs say", { skip: needs('cli', 'chromium') }, async (t) => {
  const cluster = await TestCluster.start(3)
  t.after(() => cluster.stop())
  await cluster.form(3)
  const { docker, skepd } = cluster.node(1)
  const idOf = async (line: string, input?: string) => (await docker.ok(line, input)).trim()
  const create = (flags: string, image = 'api:1.0') =>
    idOf(`service create -d --update-monitor 1ms ${flags} ${image}`)
  const imageOf = (name: string) =>
    idOf(`service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Image}} ${name}`)
  const inShop = '-l com.docker.stack.namespace=shop'
  const api = await create(`--name shop_api ${inShop} --replicas 2`)

  const { ui, url, origin } = await startUi(skepd.host)
  t.after(() => ui.signal('SIGKILL'))
  const browser = await TestBrowser.start()
  t.after(() => browser.stop())
  const { page } = browser
  const { main, dialog, shows, press, stateIs, confirm, refuses } = pageSteps(page)
  const open = (path: string) => page.goto(`${origin}/ui${path}`)
  await page.goto(url)
  await shows('Capacity')

  await t.test('a new tag is resolved again, even if the old digest follows it', async () => {
    const old = await imageOf('shop_api')
    assert.match(old, /^api:1\.0@sha256:/)
    await create('--name reference --replicas 0', 'api:1.5')
    await open(`/services/${api}`)
    await press('Change image')
    await refuses('Nothing would change yet.')
    await dialog.getByLabel('Image').fill('API 1.5')
    await refuses('is not the name of an image')
    await dialog.getByLabel('Image').fill(old.replace('1.0', '1.5'))
    await confirm(`--image ${await imageOf('reference')}`)
    assert.equal(await imageOf('shop_api'), await imageOf('reference'))
    await stateIs('running')
  })

  await t.test('while an update waits, each task says which image it still has', async () => {
    const slow = await create('--name slow --replicas 2 --update-delay 1h')
    await open(`/services/${slow}`)
    await stateIs('running')
    await press('Change image')
    await dialog.getByLabel('Image').fill('api:2')
    await confirm('--image api:2@')
    await shows(/slow\.\d has api:1\.0/)
    await docker.ok('service rm slow')
  })

  await t.test('a number that makes no sense gets plain words', async () => {
    await open(`/services/${api}`)
    await press('Scale')
    for (const value of ['-1', '1.5', '1e30', '']) {
      await dialog.getByLabel('Replicas').fill('3')
      await shows('starts 1 replica', dialog)
      await dialog.getByLabel('Replicas').fill(value)
      await refuses('Replicas: enter a whole number')
    }
  })

  await t.test('one service stops and starts, and so does a cron job', async () => {
    await open(`/services/${api}`)
    await press('Stop')
    await confirm('shop_api stops.')
    await stateIs('stopped')
    await press('Start')
    await confirm('shop_api starts 2 replicas')
    await stateIs('running')
    await shows(/shop_api started by .*shop_api stopped by /, main.locator('.timeline'))

    const job = await idOf(
      'service create -d --name report --mode replicated-job -l skep.cron=@yearly api:1.0',
    )
    await open(`/services/${job}`)
    await press('Stop')
    await confirm('report skips its runs until it is started.')
    await stateIs('stopped')
    assert.doesNotMatch(await main.innerText(), /Run now|Next run/)
    await press('Start')
    await confirm('report runs on its schedule again.')
    await stateIs('scheduled')
  })

  await t.test('the stop, start and restart of a stack are changes, with their author', async () => {
    await open('/stacks/shop')
    for (const [action, effect, state] of [
      ['Stop', 'stops', 'stopped'],
      ['Start', 'starts', 'running'],
      ['Restart', 'restarts', 'running'],
    ] as const) {
      await press(action)
      await confirm(`shop_api ${effect}`)
      await stateIs(state)
    }
    const entries = ['restarted', 'started', 'stopped'].map((word) => `stack shop ${word} by \\w+ on host`)
    for (const path of ['/stacks/shop', '/changes', '', `/services/${api}`]) {
      await open(path)
      await shows(new RegExp(entries.join('.*')), main.locator('.timeline'))
    }
    await open('/history')
    await shows(/stack shop was restarted by \w+ on host/)
    await page.waitForLoadState('networkidle')
    assert.equal(await main.getByText('stack shop was stopped by').count(), 1)
  })

  await t.test('a service without replicas neither starts nor restarts', async () => {
    await docker.ok('service scale -d shop_api=0')
    for (const path of [`/services/${api}`, '/stacks/shop']) {
      for (const action of ['Start', 'Restart']) {
        await open(path)
        await press(action)
        await refuses(new RegExp(`shop_api has no replicas to ${action.toLowerCase()}: .*scale shop_api=1`))
      }
    }
    await create(`--name shop_db ${inShop}`)
    await open('/stacks/shop')
    await page.getByRole('row', { name: /db running/ }).waitFor()
    await press('Start')
    await refuses(/shop_api has no replicas to start.*There is nothing to start/)
  })

  await t.test('a removal says what would break', async () => {
    await open(`/networks/${await idOf('network inspect -f {{.Id}} ingress')}`)
    await press('Remove')
    await shows('No service can publish a port afterwards', dialog)

    const network = await idOf('network create -d overlay back')
    await docker.ok('secret create key -', 'old')
    await create('--name idle --replicas 0 --endpoint-mode dnsrr --network back --secret key')
    await open(`/networks/${network}`)
    await shows(/Used byidle/)
    await press('Remove')
    await refuses('network back is in use by service idle')

    await docker.ok('service update -d --secret-rm key idle')
    await open('/objects')
    await shows('a rollback of idle', page.getByRole('row', { name: 'key' }))
    await press('Remove key')
    await confirm('An earlier release of idle needs this secret, so a rollback to that release will fail.')
    assert.match(
      await docker.fails('service rollback -d idle'),
      /earlier version of idle needs what was removed/,
    )
  })

  await t.test('a label is removed, after a warning about the service that needs it', async () => {
    await open('/nodes/node-2')
    await press('Set label')
    await dialog.getByLabel('Label', { exact: true }).fill('skep.cron')
    await refuses('skep.cron is a label of')
    await dialog.getByLabel('Label', { exact: true }).fill('disk=ssd')
    await refuses('into the field Value')
    await dialog.getByLabel('Label', { exact: true }).fill('disk')
    await dialog.getByLabel('Value').fill('ssd')
    await confirm('--label-add disk=ssd')
    await create('--name store -l skep.http=store.test:80 --constraint node.labels.disk==ssd')
    await page.getByRole('row', { name: /store\.1 running/ }).waitFor()
    await press('Remove label')
    await shows(/store\.test will be down.*No replica of store will run/, dialog)
    await confirm(
      'store stops on node-2, which no longer meets its constraints. No other active node meets them.',
    )
    assert.equal(await idOf('node inspect -f {{.Spec.Labels}} node-2'), 'map[]')
  })

  await t.test('the changes list the labels of nodes and services', async () => {
    await docker.ok('service update -d --label-add team=a --label-rm skep.http store')
    await open('/changes')
    await shows(
      /store label skep\.http removed, label team set.*node-2 label disk removed.*node-2 label disk set/,
      main.locator('.timeline'),
    )
  })

  await t.test(
    'a drain names the site that goes down, and the node then lists what waits for it',
    async () => {
      const onNode = '--constraint node.hostname==node-2'
      const blog = await create(`--name blog -l skep.http=blog.test:80 ${onNode}`)
      await create(`--name huge --reserve-memory 500g ${onNode}`)
      await open('/nodes/node-2')
      await page.getByRole('row', { name: /blog\.1 running/ }).waitFor()
      await press('Drain')
      await shows('blog.1 will be stranded', dialog)
      assert.deepEqual(await browser.review('build/dashboard/drain'), [])
      assert.match(
        (await skep(cluster.node(1), ['drain', '--dry-run', 'node-2'])).stdout,
        /^blog\.test will be down\./m,
      )
      await confirm(/blog\.test will be down.*No replica of blog will run/)
      const problems = main.getByRole('list', { name: 'Problems' })
      await shows(/blog.*blog\.test is down/, problems)
      assert.doesNotMatch(await problems.innerText(), /huge|store|proxy/, 'the drain has not caused these')
      assert.deepEqual(await browser.review('build/dashboard/drained-node'), [])

      await docker.ok('service rm huge')
      await open(`/services/${blog}`)
      await press('Stop')
      await confirm('stop blog')
      await stateIs('stopped')
      await press('Start')
      await shows('1 replica of blog will wait, because no node can run it', dialog)
      await docker.ok('service rm blog')
      await docker.ok('node update --availability active node-2')
    },
  )

  await t.test('a drain takes the data along, and its page follows the operation', async () => {
    await create('--name ledger --mount source=ledger,target=/data')
    const findNode = () => idOf('service ps -f desired-state=running --format {{.Node}} ledger')
    const dataNode = await eventually('its node', async () => (await findNode()) || undefined)
    await open(`/nodes/${dataNode}`)
    await page.getByRole('row', { name: /ledger\.1 running/ }).waitFor()
    await press('Move data')
    await confirm(/ledger of ledger\.1 will move to node-\d/)
    await page.getByRole('row', { name: new RegExp(`drain ${dataNode} done No task runs on`) }).waitFor()
    await page.getByRole('row', { name: /move ledger done Moved to/ }).waitFor()
    assert.deepEqual(await browser.review('build/dashboard/operations'), [])
    assert.notEqual(await findNode(), dataNode)
    await docker.ok('service rm ledger')
    await docker.ok(`node update --availability active ${dataNode}`)
  })

  await t.test('a scaling says how many replicas would wait, and why', async () => {
    const cases = [
      [
        '--replicas-max-per-node 1',
        'api:1.0',
        3,
        /starts 2 replicas\.[^]*node-1, node-2, node-3: runs 1 of at most 1/,
      ],
      ['--publish mode=host,published=8099,target=80', 'api:1.0', 3, /starts 2 replicas\.[^]*8099/],
      [
        '--mount source=pg,target=/var/lib/postgresql/data',
        'postgres',
        1,
        /starts and stops no replica[^]*only one server may use/,
      ],
    ] as const
    for (const [flags, image, room, reason] of cases) {
      await open(`/services/${await create(`--name tight ${flags}`, image)}`)
      await stateIs('running')
      await press('Scale')
      await dialog.getByLabel('Replicas').fill(String(room + 2))
      await shows('2 replicas of tight will wait, because no node can run them', dialog)
      assert.match(await dialog.innerText(), reason)
      await dialog.getByLabel('Replicas').fill(String(room))
      await dialog.getByText('will wait').waitFor({ state: 'detached' })
      await docker.ok('service rm tight')
      await eventually(
        'its task to go',
        async () => !/tight/.test(await docker.ok('node ps node-1 node-2 node-3')),
      )
    }
  })

  await t.test("a dead node's page has the next step, and its previews know that it is dead", async () => {
    await docker.ok('node update --availability pause node-3')
    await open(`/nodes/${await idOf('node inspect -f {{.ID}} node-3')}`)
    await cluster.takeDown(3)
    await shows(/node node-3 is down.*Start node-3.*If it will not return.*host rm node-3/)
    await press('Activate')
    await confirm('node-3 is down, and runs no task until it is back.')
    await press('Remove')
    await refuses('node node-3 is a manager: demote it first')
    await press('Cancel', dialog)
    await press('Demote')
    await confirm('The swarm will have 2 managers, and can lose none.')
  })

  await t.test('the audit log reads like what was done, on the page and in the CLI', async () => {
    await docker.fails('network rm back')
    await open('/audit')
    await shows('remove network back')
    await main.getByRole('button', { name: 'Show more' }).click()
    await shows('create service shop_api')
    const printed = await skep(cluster.node(1), ['audit'])
    for (const text of [await main.innerText(), printed.stdout]) {
      for (const action of [
        'update service shop_api: image to api:1.5',
        'update service shop_api: replicas to 0',
        'set label disk on node node-2',
        'remove label disk from node node-2',
        'pause node node-3',
        'demote node node-3',
      ])
        assert.ok(text.includes(action), `${action} is missing in:\n${text}`)
      assert.match(text, /remove network back\s+failed:? it is in use/)
      assert.doesNotMatch(text, /\b[a-z\d]{25}\b|FailedPrecondition|status \d/)
    }
  })
})
