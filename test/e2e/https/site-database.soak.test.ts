// Faults of a real PostgreSQL after which all tasks run.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import type { SwarmState } from '../../../src/routes/schema/types.js'
import { importAppImage } from '../../lib/images/app-images.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { SiteBed, siteNeeds, succeeded } from '../../lib/labs/site-bed.js'

const deploy = {
  placement: { constraints: ['node.hostname==node-1'] },
  update_config: { monitor: '500ms' },
  restart_policy: { delay: '1s' },
}

/** A server that answers with 200 if `check` succeeds, and otherwise with 500. */
function server(check: string) {
  const page = `#!/bin/sh\nif ${check} >&2; then echo HTTP/1.0 200 OK; else echo HTTP/1.0 500 Error; fi; echo`
  const script = `mkdir -p /tmp/cgi-bin; cd /tmp; echo '${page}' >cgi-bin/index.cgi; chmod +x cgi-bin/*; exec httpd -f -p 80`
  return { image: 'postgres', command: ['sh', '-c', script], stop_signal: 'KILL', deploy }
}

describe('a site and its database', { skip: needs(...siteNeeds, 'apt') }, () => {
  let bed: SiteBed
  before(async () => {
    bed = await SiteBed.create('worker')
    await importAppImage(bed.via.socketPath, 'postgres')
    await bed.createProxy()
  })
  after(() => bed.stop())

  const statusOf = async (stack: string) =>
    JSON.parse((await bed.skep('status', '--format', 'json', stack)).stdout) as SwarmState
  const kindsIn = async (stack: string) => (await statusOf(stack)).problems.map(({ kind }) => kind)

  function deployWith(stack: string, sql: string, POSTGRES_PASSWORD: string, others: object = {}) {
    writeFileSync(join(bed.via.dir, `${stack}.sql`), sql)
    const db = {
      image: 'postgres',
      environment: { POSTGRES_PASSWORD, PGDATA: '/var/lib/postgresql/data/pgdata' },
      volumes: ['data:/var/lib/postgresql/data', `./${stack}.sql:/docker-entrypoint-initdb.d/init.sql:ro`],
      deploy,
    }
    return bed.deployCompose(stack, { services: { db, ...others }, volumes: { data: {} } })
  }

  test('a new password fails the deployment, although the site itself is unchanged', async (t) => {
    const labels = { 'skep.http': 'shop.test:80', 'skep.http.tls': 'off' }
    const release = (PGPASSWORD: string) =>
      deployWith('shop', '', PGPASSWORD, {
        app: {
          ...server('psql -h db -U postgres -c select'),
          environment: { PGPASSWORD },
          depends_on: ['db'],
        },
        web: { ...server('wget -qO- http://app'), deploy: { ...deploy, labels } },
      })
    assert.match(succeeded(await release('first')), /shop is live at http:\/\/shop\.test/)
    await bed.serves('http://shop.test')

    const { code, stdout, stderr } = await release('second')
    t.diagnostic(`${stdout}${stderr}exit ${code}\n${(await bed.skep('status', 'shop')).stdout}`)
    assert.equal(code, 2)
    assert.match(stderr, /^! shop_web: http:\/\/shop\.test answers with 500$/m)
    assert.doesNotMatch(stdout, / is live /)
    const { services, problems } = await statusOf('shop')
    assert.equal(services.find(({ serviceName }) => serviceName === 'shop_web')?.state, 'failing')
    assert.deepEqual(await kindsIn('shop'), ['site'])

    const [, ...rollback] = problems[0]?.remedies.at(-1)?.command ?? []
    // Without a terminal, nobody can confirm that the database still has the first password.
    assert.match((await bed.skep(...rollback)).stderr, /PGPASSWORD of shop_app.* add --restore-secrets/)
    assert.match(succeeded(await bed.skep(...rollback, '--restore-secrets')), /shop is live at/)
    assert.deepEqual(await kindsIn('shop'), [])
  })

  test('a new site that answers 500 fails, until a person acknowledges that', async () => {
    const labels = { 'skep.http': 'api.test:80', 'skep.http.tls': 'off' }
    const compose = { services: { web: { ...server('false'), deploy: { ...deploy, labels } } } }
    const { code, stdout, stderr } = await bed.deployCompose('api', compose)
    assert.equal(code, 2, stdout + stderr)
    assert.match(stderr, /api\.test answers with 500\. If that is normal, acknowledge the problem/)
    await bed.skep('status', '--acknowledge', (await statusOf('api')).problems[0]?.id ?? '')
    const accepted = await bed.deployCompose('api', compose)
    succeeded(accepted)
    assert.match(accepted.stderr, /api was deployed.*\n +http:\/\/api\.test answers with 500/)
  })

  test('half a schema fails each deployment, until a person has dealt with it', async (t) => {
    const [good, bad] = ['create table a (); create table b ();', 'create table a (); creat table b ();']
    const fails = async (sql: string) => {
      const { code, stdout, stderr } = await deployWith('half', sql, 'secret')
      t.diagnostic(`${stderr}exit ${code}`)
      assert.equal(code, 2, stdout + stderr)
      assert.match(stderr, /the first start of half_db\.1 failed after it had written to volume half_data/)
    }
    const startEmpty = async () => {
      await bed.docker('service rm half_db')
      await eventually('the removal', () => bed.docker('volume rm half_data'))
    }
    const problem = async () =>
      (await statusOf('half')).problems.find(({ kind }) => kind === 'half-initialized')
    for (const sql of [bad, bad, good]) await fails(sql)
    t.diagnostic((await bed.skep('status', 'half')).stdout)
    const [, ...logs] = (await problem())?.remedies[0]?.command ?? []
    assert.match((await bed.swarm.at(bed.via).run(logs)).stderr, /syntax error at or near "creat"/)

    await startEmpty()
    assert.equal(
      (await deployWith('half', good, '')).code,
      2,
      'without a password, it only creates a directory',
    )
    succeeded(await deployWith('half', good, 'secret'))

    await startEmpty()
    await fails(bad)
    await bed.skep('status', '--acknowledge', (await problem())?.id ?? '')
    succeeded(await deployWith('half', bad, 'secret'))
    assert.deepEqual((await statusOf('half')).acknowledged, [])
  })
})
