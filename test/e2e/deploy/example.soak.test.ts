import assert from 'node:assert/strict'
import { resolve } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { importAppImage } from '../../lib/images/app-images.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import type { Hosts } from '../../lib/hosts/hosts.js'
import { Laptop, laptopFlags } from '../../lib/hosts/laptop.js'
import { needs } from '../../lib/needs.js'
import { assertShows, commandsOf } from '../../lib/clients/page-commands.js'

const visit = 'wget -qO- -T 20 -t 1 http://10.201.0.2:8080/'

describe(
  'the example of docs/deploy.md, from a laptop and without a registry',
  { skip: needs('cli', 'engine', 'nftables', 'apt') },
  () => {
    let hosts: Hosts
    let cluster: TestCluster
    let laptop: Laptop

    /** Runs a command of the page, and compares its output. */
    async function follow(part: string): Promise<void> {
      const [command] = commandsOf('docs/deploy.md', part)
      assertShows(command, await laptop.ok(command.text))
    }

    /** Requests the page continuously while `action` runs, and fails unless every request succeeds. */
    async function underLoad(action: () => Promise<unknown>): Promise<void> {
      const load = laptop.ok(
        `n=0; until [ $((n += 1)) -gt 11 ] && [ -e /run/stop ]; do ${visit} || echo failed $?; sleep 0.1; done; rm /run/stop`,
      )
      try {
        await action()
      } finally {
        await laptop.ok('touch /run/stop')
      }
      const responses = (await load).trim().split('\n')
      assert.ok(responses.length > 10)
      assert.deepEqual(
        responses.filter((line) => !/^\w+, visitor \d+$/.test(line)),
        [],
      )
    }

    before(async () => {
      cluster = await TestCluster.swarm(
        [{ engine: 'docker' }, { engine: 'docker-20' }, { engine: 'docker-20' }],
        {
          managers: 3,
          args: laptopFlags,
          async prepare({ all }) {
            for (const { socketPath, docker } of all) {
              await importAppImage(socketPath, 'postgres')
              await importAppImage(socketPath, 'nginx')
              await docker.ok('tag postgres postgres:15')
            }
          },
        },
      )
      hosts = cluster.hosts
      // The database must not be on the node that will be lost.
      await hosts.host(3).docker.ok('volume create hello_data')
      laptop = new Laptop(hosts.outside)
      await laptop.ok(`cp -r ${resolve('examples/hello')}/. .`)
    })

    after(() => cluster?.stop())

    test('one command deploys a working page', async () => {
      await follow('skep deploy hello')
      assert.match(await laptop.ok(visit), /^Hello, visitor/)
    })

    test('an unchanged project changes nothing', async () => {
      assert.doesNotMatch(await laptop.ok('skep deploy hello --dry-run'), /^[+~-]/m)
    })

    test('a plan shows an edit, but neither it nor a failed build changes anything', async () => {
      const state = () =>
        laptop.ok('docker images -q hello-app; docker service inspect -f {{.Version.Index}} hello_app')
      const unchanged = await state()
      await follow('sed -i')
      const plan = await laptop.run('skep deploy hello --dry-run')
      assert.equal(plan.code, 10, plan.stderr)
      assert.match(plan.stdout, /^~ +service +hello_app /m)
      const failed = await laptop.run("echo 'RUN false' >>app/Dockerfile; skep deploy hello")
      await laptop.ok("sed -i '$d' app/Dockerfile")
      assert.equal(failed.code, 1)
      assert.match(failed.stderr, /compose\.yaml:\d+: services\.app\.build: docker build failed/)
      assert.equal(await state(), unchanged)
    })

    test('the edit is deployed without a failed request', async () => {
      await underLoad(() => follow('skep deploy hello'))
      assert.match(await laptop.ok(visit), /^Welcome, visitor/)
    })

    test('a rollback brings the old code back', async () => {
      await underLoad(() => follow('skep rollback hello'))
      assert.match(await laptop.ok(visit), /^Hello/)
    })

    /** Waits until the status has one problem, and runs its next step. The stack must then be as before. */
    async function followRemedy(cause: RegExp, step: string, command = step): Promise<void> {
      const { code, stdout } = await eventually('one problem', async () => {
        const status = await laptop.run('skep status')
        assert.equal(status.stdout.match(/--acknowledge/g)?.length, 1, status.stdout)
        assert.match(status.stdout, cause)
        return status
      })
      assert.equal(code, 1)
      assert.ok(stdout.includes(step), stdout)
      await underLoad(() => laptop.ok(command))
      await laptop.ok('skep status')
      assert.match(await laptop.ok(visit), /^Hello/)
    }

    /** Deploys an edit of one file, which must fail, and takes the edit back. */
    async function deployMistake(file: string, edit: string): Promise<void> {
      const { code, stdout, stderr } = await laptop.run(`sed -i.good '${edit}' ${file} && skep deploy hello`)
      await laptop.ok(`mv ${file}.good ${file}`)
      assert.equal(code, 2, stdout + stderr)
    }

    const untilOldPage = () =>
      eventually('the old page', async () => (await laptop.run(visit)).stdout.startsWith('Hello'))

    test('after a failed migration and a reboot of all hosts, the old page answers', async () => {
      await underLoad(() => deployMistake('migrate.sql', 's/create/craete/'))
      await Promise.all(hosts.all.map((host) => host.reboot()))
      await Promise.all(hosts.all.map((host) => host.startEngine()))
      await Promise.all(hosts.all.map(({ number }) => cluster.node(number).skepd.restart('SIGKILL')))
      await untilOldPage()
      await followRemedy(/has failed: .*hello_migrate/, 'skep rollback hello')
    })

    for (const [mistake, edit] of Object.entries({
      'a crashing release with another port': 's/8080:80.*/8080:3000\\x27]\\n    entrypoint: ["false"]/',
      'a mistyped user': 's/image: nginx/&\\n    user: ngnix/',
    }))
      test(`${mistake} costs no request`, async () => {
        await laptop.ok('sed -i s/Welcome/Hello/ app/page.sh')
        await underLoad(() => deployMistake('compose.yaml', edit))
        // The whole stack has returned, so a rollback would change nothing.
        await followRemedy(/has failed: .*hello_proxy/, 'repeat the deployment', 'skep deploy hello')
        await laptop.ok('sed -i s/Hello/Welcome/ app/page.sh')
      })

    test('a rollback works after the building node is lost', async () => {
      await laptop.ok('skep deploy hello')
      assert.match(await laptop.ok(visit), /^Welcome/)
      await hosts.host(1).losePower()
      laptop.manager = hosts.host(2).address
      await eventually('the node to be down', async () =>
        (await cluster.list(2)).some((line) => line.startsWith('node-1 down')),
      )
      await laptop.ok('skep rollback hello --to 1')
      assert.match(await laptop.ok(visit), /^Hello/)
    })
  },
)
