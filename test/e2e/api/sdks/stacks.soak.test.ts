import assert from 'node:assert/strict'
import { resolve } from 'node:path'
import { test } from 'node:test'
import { importAppImage } from '../../../lib/images/app-images.js'
import { eventually } from '../../../lib/eventually.js'
import { Hosts } from '../../../lib/hosts/hosts.js'
import { Laptop, managersOn } from '../../../lib/hosts/laptop.js'
import { needs } from '../../../lib/needs.js'
import { clients, withClient } from './clients.js'
import { Registry } from '../../../lib/servers/registry.js'

const registryHost = '10.201.0.254:5000'
const image = `${registryHost}/postgres`

/** An application whose page shows its release, and the rows of its database. */
function model(release: string, migration: string): string {
  const client = {
    image,
    environment: { PGHOST: 'db', PGUSER: 'postgres', PGPASSWORD: 'secret' },
  }
  const page = `psql -Atc "select '${release}', string_agg(name, ',') from items" >/tmp/index.html`
  const services = {
    db: {
      image,
      environment: { POSTGRES_PASSWORD: 'secret' },
      volumes: ['data:/var/lib/postgresql/data'],
      healthcheck: { test: 'pg_isready -h 127.0.0.1', interval: '2s', start_period: '5m' },
      deploy: { placement: { constraints: ['node.hostname == node-2'] } },
    },
    migrate: {
      ...client,
      command: ['psql', '-c', migration],
      depends_on: { db: { condition: 'service_healthy' } },
    },
    app: {
      ...client,
      command: ['sh', '-c', `${page} && exec httpd -f -p 8080 -h /tmp`],
      stop_signal: 'KILL',
      ports: ['8080:8080'],
      depends_on: { migrate: { condition: 'service_completed_successfully' } },
    },
  }
  return JSON.stringify({ services, volumes: { data: {} } })
}

const skip = needs('cli', 'engine', 'nftables', 'apt', 'registry', 'packages', 'python')

test('a deployer runs an application with PostgreSQL through the API alone', { skip }, async (t) => {
  const options = { engine: 'docker', args: ['--insecure-registry', registryHost] } as const
  const hosts = await Hosts.create([options, options])
  await hosts.startEngines()
  // A deployer's tasks do not use the images in a node's cache.
  const registry = await Registry.start({ inNetwork: hosts.outside.wrap }, undefined, registryHost)
  const push = async () => {
    const { socketPath, docker } = hosts.host(1)
    await importAppImage(socketPath, 'postgres')
    await docker.ok(`tag postgres ${image}`)
    await docker.ok(`push ${image}`)
  }
  const [cluster] = await Promise.all([managersOn(hosts.all), push()])
  t.after(async () => {
    await cluster.stop()
    await registry.stop()
    await hosts.stop()
  })
  // Two managers lose their leader whenever the generators keep the machine busy.
  await cluster.node(1).docker.ok('node demote node-2')
  const laptop = new Laptop(hosts.outside)
  await laptop.ok(`skep label skep.access.listen=:2376 && skep user add ci --role deploy --stack shop -o ci &&
    skep user grant shop port=8080`)
  const url = `https://${laptop.manager}:2376`
  const assertPage = (text: string) =>
    eventually('the page', () => laptop.ok(`curl -sf -m 5 ${laptop.manager}:8080`)).then((page) =>
      assert.equal(page, text),
    )

  /** Each client writes its own name, so a database that has outlived its stack would show. */
  async function session(name: string, program: string, meanwhile?: () => Promise<void>): Promise<void> {
    const run = async (argument: string, expectedCode: number, expected: RegExp) => {
      const { code, stdout, stderr } = await laptop.run(
        `SKEP_URL=${url} SKEP_CERTS=ci ${program} shop ${argument}`,
      )
      t.diagnostic(`${name} ${argument}: ${stdout}`)
      assert.match(stdout + stderr, expected)
      assert.equal(code, expectedCode)
    }
    laptop.write('good.json', model('one', `create table if not exists items as select '${name}' as name`))
    laptop.write('bad.json', model('two', 'alter table itmes add price int'))
    await run('good.json', 0, /^shop\.1\.\w+: converged\n$/)
    await assertPage(`one|${name}\n`)
    await run(
      'bad.json',
      1,
      /^shop\.2\.\w+: failed\nshop_migrate: exited with code 1 on node-\d\nrollback: converged\n$/,
    )
    await meanwhile?.()
    await assertPage(`one|${name}\n`)
    await run('--remove', 0, /^remove shop_data on node-2$/m)
    for (const { docker } of hosts.all) {
      assert.equal(await docker.ok('ps -q'), '')
      assert.doesNotMatch(await docker.ok('volume ls -q'), /shop/)
    }
  }

  const curl = t.test('curl, also through a stop, a start and a restart', () =>
    session('curl', `sh ${resolve('examples/sdk/curl/stack.sh')}`, async () => {
      const post = 'curl -sS --cacert ci/ca.pem --cert ci/cert.pem --key ci/key.pem -X POST'
      for (const action of ['stop', 'start', 'restart']) {
        const answer = await laptop.ok(`${post} ${url}/skep/v1/stacks/shop/${action}?wait=true`)
        assert.equal((JSON.parse(answer) as { outcome: string }).outcome, 'converged', answer)
      }
    }),
  )
  const programs: Readonly<Record<string, (directory: string) => string>> = {
    python: (directory) => `${directory}/.venv/bin/python ${directory}/stack.py`,
    typescript: (directory) => `${process.execPath} ${directory}/stack.js`,
  }
  // The clients are generated meanwhile. Their tests still run one at a time.
  const generated = clients.flatMap((client) => {
    const { name } = client
    const program = programs[name]
    return program
      ? withClient(client, (directory) => t.test(name, () => session(name, program(directory))))
      : []
  })
  for (const result of await Promise.allSettled([curl, ...generated]))
    if (result.status === 'rejected') throw result.reason
})
