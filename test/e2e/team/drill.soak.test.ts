import assert from 'node:assert/strict'
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { BackupLab } from '../../lib/labs/backup-lab.js'
import { needs } from '../../lib/needs.js'
import { openShop } from './ledger-shop.js'

suite(
  'drills and copies with PostgreSQL',
  { skip: needs('cli', 'engine', 'nftables', 'conda', 'apt') },
  () => {
    const lab = new BackupLab()
    const sql = (text: string) => lab.inTask('shop_app', `psql -qAtc "${text}"`)
    const backUp = () => lab.run('skep backup now shop')
    /** Takes files out of a new backup, and leaves the running shop as it is. */
    async function backUpWithout(volume: string, path: string): Promise<void> {
      await backUp()
      const root = `/volumes/${volume}`
      await lab.restic(
        'stacks/shop',
        `rewrite --forget --host skep --path ${root} --exclude '${root}/${path}' latest`,
      )
    }
    async function assertNoCopy(): Promise<void> {
      const { docker } = lab.hosts.host(1)
      assert.doesNotMatch(await docker.ok('volume ls'), /drill/)
      assert.doesNotMatch(await lab.run('docker service ls; docker network ls'), /drill/)
    }

    before(() => openShop(lab, 1))
    after(() => lab.stop())

    test('a good backup passes, and the status says when', async (t) => {
      assert.match((await lab.laptop.run('skep status')).stdout, /^shop +never /m)
      assert.match(await lab.run('skep backup drill', 1), /shop_(app|db) has no backup yet/)
      await backUp()
      const { id } = await lab.task('shop_db')
      t.diagnostic(await lab.follow('skep backup drill'))
      assert.match(await lab.run('skep status'), /^shop +.* ago +\d{4}-\S+ +\S+s +next /m)
      assert.equal((await lab.task('shop_db')).id, id)
      await assertNoCopy()
    })

    const faults: Readonly<Record<string, readonly [plant: () => Promise<unknown>, verdict: RegExp]>> = {
      'a ledger that does not add up': [
        async () => {
          await sql(`insert into ledger values ('half a transfer', 42)`)
          await backUp()
          await sql(`delete from ledger where account = 'half a transfer'`)
        },
        /skep.drill.check of shop_db ended with code 1[^]*adds up to 42/,
      ],
      'a missing table file': [
        async () => {
          const path = await sql(`checkpoint; select pg_relation_filepath('ledger')`)
          await backUpWithout('shop_data', path)
        },
        /could not open file/,
      ],
      'a missing write-ahead log': [
        () => backUpWithout('shop_data', 'pg_wal/0*'),
        /did not start[^]*checkpoint/,
      ],
      'a database without its files': [
        () => backUpWithout('shop_data', '*'),
        /skep.drill.check of shop_(app|db) ended with code 1/,
      ],
      'a row without its upload': [() => backUpWithout('shop_uploads', 'invoice'), /invoice: FAILED/],
      'a garbled upload': [
        async () => {
          await lab.inTask('shop_app', 'cp /uploads/contract /tmp; truncate -s 3 /uploads/contract')
          await backUp()
          await lab.inTask('shop_app', 'cp /tmp/contract /uploads')
        },
        /contract: FAILED/,
      ],
    }
    for (const [name, [plant, verdict]] of Object.entries(faults))
      test(`backup fault: ${name} fails the drill, and is a problem`, async (t) => {
        await plant()
        const output = await lab.run('skep backup drill shop', 1)
        t.diagnostic(output)
        assert.match(output, verdict)
        assert.match(
          await lab.run('skep status', 1),
          /^1 problem[^]*! the backups of shop have failed their drill/,
        )
        await assertNoCopy()
      })

    const migrations: Readonly<Record<string, readonly [sql: string, verdict: RegExp]>> = {
      'a unique index on duplicates': [
        'create unique index on ledger (account)',
        /could not create unique index/,
      ],
      'a required column without a default': [
        'alter table ledger add memo text not null',
        /contains null values/,
      ],
      'a column that the application still reads': [
        'alter table ledger rename amount to cents',
        /"amount" does not exist/,
      ],
    }
    for (const [name, [migration, verdict]] of Object.entries(migrations))
      test(`migration fault: ${name} fails the copy`, async (t) => {
        await backUp()
        const deploy = `MIGRATION='${migration}' skep deploy -p staging --from shop --yes`
        const output = await lab.run(`! ${deploy}`)
        t.diagnostic(output)
        assert.match(output, verdict)
        await lab.run('skep down staging --volumes --yes')
        assert.equal(await sql('select sum(amount) from ledger'), '0')
      })

    test('backup fault: a damaged pack fails the drill, and a scheduled drill then proves the repaired one', async (t) => {
      await backUp()
      const packs = readdirSync(lab.bucket.directory, { recursive: true, encoding: 'utf8' })
        .filter((path) => /stacks\/shop\/data\/..\/[0-9a-f]{64}$/.test(path))
        .map((path) => join(lab.bucket.directory, path))
      const [largest = ''] = packs.toSorted((a, b) => statSync(b).size - statSync(a).size)
      const intact = readFileSync(largest)
      writeFileSync(largest, Buffer.from(intact).fill(0, 0, Math.floor(intact.length / 2)))
      const output = await lab.run('skep backup drill shop', 1)
      t.diagnostic(output)
      assert.match(output, /restic/)
      assert.match(await lab.run('skep status', 1), /^1 problem/)
      writeFileSync(largest, intact)
      await lab.run(`DRILL='* * * * *' skep deploy`)
      await eventually('a proof', () => lab.run('skep status'))
    })
  },
)
