// Backups, restores and copies of a database whose primary has changed. Each test goes on where the last one ended.
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import type { BackupList } from '../../../src/routes/schema/backups.js'
import { eventually } from '../../lib/eventually.js'
import { StandbyLab } from '../../lib/labs/standby-lab.js'
import { cutPower } from '../../lib/labs/two-servers.js'
import { needs } from '../../lib/needs.js'

const skip = needs('cli', 'engine', 'nftables', 'conda', 'apt', 'go')

const readDays = "select string_agg(name, ' ' order by id) from days"
const psql = 'psql -qAt -U app -c'
const backUpLabels = (mode: string) =>
  `skep.backup: "@yearly", skep.backup.mode: ${mode}, skep.drill.check: "true"`

describe('the backups of a database with a standby', { skip }, () => {
  const lab = new StandbyLab('postgres:18.6')
  /** The time of each day's backup. */
  const times = new Map<string, string>()
  const run = (line: string, code?: number) => lab.base.run(line, code)
  const sql = async (query: string, stack = 'shop') =>
    (await lab.base.laptop.ok(`skep exec ${stack}_db ${psql} "${query}"`)).trim()
  const days = (stack?: string) => eventually('an answer', async () => ({ rows: await sql(readDays, stack) }))
  const assertDays = async (expected: string, stack?: string) =>
    assert.equal((await days(stack)).rows, expected)
  const addDay = (day: string) => sql(`insert into days (name) values ('${day}')`)
  const deploy = (labels: string) =>
    run(`sed -i 's/labels: {.*/labels: { ${labels} } }/' compose.yaml && skep deploy --yes`)
  const deployPair = (mode: string) => deploy(`skep.standby: postgres, ${backUpLabels(mode)}`)
  const listTimes = async () => (await run('skep backup ls db')).match(/^\d{4}-\S+/gm) ?? []

  async function listDataRows() {
    const list: BackupList = JSON.parse(await lab.base.laptop.ok('skep backup ls --format json'))
    return list.backups.filter(({ volumes }) => volumes.length > 0)
  }

  async function saveDay(day: string): Promise<void> {
    const { generation } = await lab.untilProtected()
    await addDay(day)
    await run('skep backup now db')
    times.set(day, new Date().toISOString().replace(/\.\d+/, ''))
    assert.equal((await lab.untilProtected()).generation, generation, 'the backup caused a switch')
  }

  async function switchOver(): Promise<void> {
    const { standby } = await lab.untilProtected()
    await run('skep restart db')
    assert.equal((await lab.untilProtected()).primary, standby)
  }

  before(async () => {
    await lab.start()
    await sql('create table days (id serial, name text)')
    await deployPair('pause')
    await saveDay('monday')
    await switchOver()
    await deployPair('stop')
    await saveDay('tuesday')
    await switchOver()
    await saveDay('wednesday')
  })
  after(() => lab.stop())

  test('form one history', async (t) => {
    t.diagnostic(await run('skep backup ls'))
    assert.equal((await listTimes()).length, 3)
    assert.deepEqual(
      (await listDataRows()).map(({ runs }) => runs?.length),
      [3],
    )
  })

  test('count as one series for the retention', async () => {
    const listed = await lab.base.restic('stacks/shop', 'snapshots --json --host skep --group-by paths,tags')
    assert.equal(listed.match(/"group_key"/g)?.length, 1, listed)
  })

  test('fill a copy with the day that was asked for', async (t) => {
    t.after(() => lab.base.laptop.run('skep down staging --volumes --yes'))
    await run(`skep deploy -p staging --from shop --at ${times.get('tuesday')} --yes`)
    await assertDays('monday tuesday', 'staging')
  })

  test('pass a drill before the new primary has made one', async () => {
    await switchOver()
    await run('skep backup drill shop')
    await run('skep status')
  })

  test('are restored with the label on, and the standby follows', async (t) => {
    t.diagnostic(await run(`skep volume restore db --at ${times.get('monday')}`))
    await assertDays('monday')
    await addDay('thursday')
    await switchOver()
    await assertDays('monday thursday')
  })

  test('leave out the database that the former standby has kept', async () => {
    assert.match(await run(`skep exec shop_db sh -c 'ls "$PGDATA"/pgsql_tmp.skep/kept'`), /^\d{8}T/)
    await run('skep backup now db')
    const files = await lab.base.restic('stacks/shop', 'ls latest')
    assert.match(files, /PG_VERSION/)
    assert.doesNotMatch(files, /pgsql_tmp\.skep/)
  })

  test('are restored into the replica that runs once the label is gone', async () => {
    const findPrimary = async () => (await listDataRows()).find(({ schedule }) => schedule !== '')?.name
    if ((await findPrimary()) === 'shop_db.2') await switchOver()
    await saveDay('friday')
    const { rows } = await days()
    await switchOver()
    await addDay('mistake')
    await deploy(backUpLabels('stop'))
    await run('skep volume restore db')
    await assertDays(rows)

    await deployPair('stop')
    await switchOver()
    await assertDays(rows)
  })

  test('are restored while the stack is down', async () => {
    const history = await listTimes()
    await run('skep down shop --yes')
    assert.deepEqual((await run('skep backup ls shop_data')).match(/^\d{4}-\S+/gm), history)
    await run(`skep volume restore shop_data --at ${times.get('tuesday')}`)
    await deployPair('stop')
    await assertDays('monday tuesday')
    await switchOver()
    await assertDays('monday tuesday')
  })

  test("are restored on the standby's server if the primary was lost while it was alone", async (t) => {
    const { primary, standby } = await lab.untilProtected()
    await run(`docker node update --availability drain ${standby.node.name}`)
    await eventually(
      'the end of the standby',
      async () => (await standby.host.containersOf('shop_db')).length === 0,
    )
    await addDay('saturday')
    await run('skep backup now db')
    const { rows } = await days()
    const mend = cutPower(primary)
    const onSurvivor = (line: string, code?: number) =>
      run(`export DOCKER_HOST=tcp://${standby.host.address}:2375; ${line}`, code)
    try {
      await eventually('the loss', async () => /lost with its node/.test(await onSurvivor('skep backup ls')))
      await onSurvivor(`docker node update --availability active ${standby.node.name}`)
      assert.match(await onSurvivor('skep volume restore db', 1), /standby[^]*--replace/)
      t.diagnostic(await onSurvivor('skep volume restore db --replace'))
      assert.equal(await lab.sql(standby.host, readDays), rows)
      await lab.sql(standby.host, "insert into days (name) values ('sunday')")
    } finally {
      await mend()
    }
    assert.equal((await lab.untilProtected()).primary, standby)
    await switchOver()
    await assertDays(`${rows} sunday`)
  })

  test('bring the database and its standby back in a rebuild', async () => {
    await saveDay('holiday')
    const { rows } = await days()
    const history = await listTimes()
    await switchOver()
    await addDay('unsaved')

    await lab.replaceServers()
    await lab.base.follow('skep swarm restore --from')
    await lab.base.follow('docker node rm --force')
    await lab.base.cluster.join(2, 'manager')
    assert.deepEqual(await listTimes(), history)
    await run('skep volume restore --lost && skep backup take-over')
    await assertDays(rows)
    await switchOver()
    await assertDays(rows)
  })

  test('are not ok while they lack a new volume', async (t) => {
    await deploy(backUpLabels('stop'))
    await run(
      `sed -i 's|volumes: \\[data:|volumes: [files:/files, data:|; $a\\  files:' compose.yaml && skep deploy`,
    )
    const list = await run('skep backup ls')
    t.diagnostic(list)
    assert.match(list, /^shop_db\.\d .*shop_files/m)
    assert.doesNotMatch(list, /^shop_db\.\d .* ok$/m)
    assert.match(await run('skep status'), /has no backup of volume shop_files yet/)
    assert.match(await run('skep backup now db'), /^shop_db\.\d .* ok$/m)
  })
})
