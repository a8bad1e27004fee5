import assert from 'node:assert/strict'
import { exec } from 'node:child_process'
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { promisify } from 'node:util'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { Dockerd } from '../../lib/engines/dockerd.js'
import { eventually } from '../../lib/eventually.js'
import { FaultyNode } from '../../lib/cluster/faulty-node.js'
import { needs } from '../../lib/needs.js'
import { assertShows, commandsOf } from '../../lib/clients/page-commands.js'
import { Registry } from '../../lib/servers/registry.js'
import { skep } from '../../lib/clients/skep-cli.js'

const passwords = ['first-Password-4711', 'second-Password-4712', 'third-Password-4713'] as const
const create = 'service create --detach --stop-signal SIGKILL --restart-delay 300ms'

describe('images of a private registry', { skip: needs('cli', 'engine', 'registry') }, () => {
  const dir = mkdtempSync(join(tmpdir(), 'skep-helper-'))
  let dockerd: Dockerd
  let registry: Registry
  let node: FaultyNode
  /** CLIs of a user who has logged in to the registry, and of one who has not. */
  let member: DockerCli
  let stranger: DockerCli
  const repository = (name: string) => `${registry.host}/${name}`
  const image = (name: string) => `${repository(name)}:1`
  /** Replaces the image and the registry of docs/reference/images.md with those of this test. */
  const localize = (text: string) =>
    text.replace('/app:1', '/one:1').replace('registry.example.com', registry.host)
  /** The arguments of the line in docs/reference/images.md that begins with `start`. */
  const onPage = (start: string) => {
    const [{ text }] = commandsOf('docs/reference/images.md', start)
    return localize(text.slice(text.indexOf(start)).replace(/^docker |\n.*/g, ''))
  }

  before(async () => {
    dockerd = await Dockerd.start()
    await dockerd.importBusybox()
    registry = await Registry.start(dockerd, { ann: passwords[0] })
    node = await FaultyNode.start(dockerd, {
      env: { DOCKER_CONFIG: dir, PATH: `${dir}:${process.env['PATH']}` },
      args: ['--log-level', 'debug'],
    })
    member = new DockerCli(node.skepd.host)
    stranger = new DockerCli(node.skepd.host)
    await member.ok(`${onPage('docker login')} --username ann --password-stdin`, passwords[0])
    for (const name of ['one', 'two', 'three', 'four', 'five', 'six']) {
      await member.ok(`tag busybox ${image(name)}`)
      await member.ok(`push --quiet ${image(name)}`)
      await member.ok(`rmi ${image(name)}`)
    }
    await member.ok('rmi busybox')
  })
  after(async () => {
    member?.dispose()
    stranger?.dispose()
    await node?.stop()
    await registry?.stop()
    await dockerd?.stop()
    rmSync(dir, { recursive: true, force: true })
  })

  const pulls = () => node.proxy.calls.filter((call) => call === 'POST /images/create').length
  const errorsOf = (service: string) =>
    stranger.ok(`service ps --no-trunc --filter desired-state=shutdown --format {{.Error}} ${service}`)
  const rejectedWith = (service: string, error: RegExp) =>
    eventually(`${service} to be rejected with ${error}`, async () => error.test(await errorsOf(service)))
  /** Returns the image of the service's running task. */
  const imageOf = async (service: string) => {
    await node.runsOnce(service)
    const line = `service ps --no-trunc --filter desired-state=running --format {{.Image}} ${service}`
    return (await stranger.ok(line)).trim()
  }
  const runsImage = (service: string, name: string) =>
    eventually(`${service} to run ${name}`, async () => (await imageOf(service)).includes(`/${name}:1`))

  test('the CLI pins the digest, and the node pulls it once with the service’s login', async () => {
    await member.ok(`${onPage('docker service create').replace('service create', create)} sleep 1000`)
    assert.match(await imageOf('app'), /\/one:1@sha256:[0-9a-f]{64}$/)
    const before = pulls()
    await member.ok('service update --detach --force app')
    await eventually('another task', async () => (await node.tasks('app')).length === 2)
    await node.runsOnce('app')
    assert.equal(pulls(), before)
  })

  test('an update without a login uses the old one', async () => {
    await stranger.ok(`service update --detach --image ${image('two')} app`)
    await runsImage('app', 'two')
  })

  test('an update with another login uses the new one', async () => {
    registry.setUsers({ ben: passwords[1] })
    await member.ok(`login --username ben --password-stdin ${registry.host}`, passwords[1])
    await member.ok(`service update --detach --with-registry-auth --image ${image('three')} app`)
    await runsImage('app', 'three')
  })

  /** Deploys one service. With `skep.scratch=all`, the deployment does not pull its image on the manager. */
  const deploy = (user: DockerCli, name: string, ...flags: readonly string[]) => {
    const file = join(dir, 'compose.yaml')
    const settings = { labels: ['skep.scratch=all'], update_config: { monitor: '100ms' } }
    const app = { image: name, command: 'sleep 1000', init: true, deploy: settings }
    writeFileSync(file, JSON.stringify({ services: { app } }, undefined, 1))
    return skep(node, ['deploy', 'shop', '-c', file, ...flags], { DOCKER_CONFIG: user.config })
  }

  test('skep deploy names --with-registry-auth at the first refusal, and sends the login with it', async () => {
    const refused = await deploy(member, image('five'))
    assert.equal(refused.code, 2, refused.stderr)
    assert.match(refused.stderr, /deploy with --with-registry-auth\.\n$/)
    const { code, stdout, stderr } = await deploy(member, image('five'), '--with-registry-auth')
    assert.equal(code, 0, `${stdout}\n${stderr}`)
  })

  test('an unchanged deployment asks the registry for its tag once', async (t) => {
    const before = registry.requests.length
    assert.equal((await deploy(member, image('five'), '--with-registry-auth')).code, 0)
    const requests = registry.requests.slice(before)
    t.diagnostic(requests.join(', '))
    assert.equal(
      requests.filter((request) => request.endsWith('/manifests/1')).length,
      1,
      requests.join('\n'),
    )
  })

  test('skep deploy changes nothing if it knows that the node cannot get or run an image', async () => {
    const version = () => member.ok('service inspect --format {{.Version.Index}} shop_app')
    const before = await version()
    const refuses = async (name: string, flags: readonly string[], cause: RegExp) => {
      const { code, stdout, stderr } = await deploy(member, name, '--with-registry-auth', ...flags)
      assert.deepEqual([code, stdout], [1, ''], stderr)
      assert.match(stderr, /^skep deploy: \S+compose.yaml:4: services.app.image: /)
      assert.match(stderr, cause)
    }
    for (const flags of [[], ['--dry-run']])
      await refuses(`${image('five')}-typo`, flags, /has no image.*manifest unknown/)
    registry.put('five', 'other', Buffer.alloc(1024), { file: Buffer.alloc(1) }, 's390x')
    await refuses(`${repository('five')}:other`, [], /has the platform of .*\n.* wanted linux\/s390x/)

    registry.setUsers({ ann: passwords[2] })
    await refuses(image('one'), [], /refuses your login/)
    await refuses(image('five'), ['--pull'], /refuses your login/)
    assert.equal((await deploy(member, image('five'))).code, 0)
    assert.equal(await version(), before)
    registry.setUsers({ ben: passwords[1] })
  })

  test('skep deploy needs no login if the node has its own', async () => {
    const config = join(dir, 'config.json')
    copyFileSync(join(member.config, 'config.json'), config)
    const { code, stdout, stderr } = await deploy(stranger, image('six'))
    assert.deepEqual([code, stderr], [0, ''], stdout)
    rmSync(config)
    await member.ok('stack rm shop')
  })

  test("a deployer's model keeps the VOLUME of its image, and that image while its tag moves", async () => {
    const publish = async (release: number) => {
      const id = (await member.ok(`create ${image('six')} true`)).trim()
      await member.ok(`commit --change VOLUME\t/data --change ENV\tRELEASE=${release} ${id} ${image('db')}`)
      for (const line of [`push --quiet ${image('db')}`, `rmi ${image('db')}`, `rm ${id}`])
        await member.ok(line)
    }
    await skep(node, ['label', 'skep.access.listen=127.0.0.1:2376'])
    const cwd = join(dir, 'ci')
    await skep(node, ['user', 'add', 'ci', '--role', 'deploy', '--stack', 'blog', '-o', cwd])
    const curl = `nsenter -t ${node.skepd.pid} -n curl -sS --cacert ca.pem --cert cert.pem --key key.pem`
    const db = { image: image('db'), command: 'sleep 1000', init: true }
    const post = async (rest: string, password: string = passwords[1]) => {
      const login = Buffer.from(JSON.stringify({ [registry.host]: { username: 'ben', password } })).toString(
        'base64url',
      )
      const request = `-H 'X-Registry-Config: ${login}' --json '${JSON.stringify({ services: { db } })}'`
      return (
        await promisify(exec)(`${curl} ${request} 'https://localhost:2376/skep/v1/stacks/blog${rest}'`, {
          cwd,
        })
      ).stdout
    }
    await publish(1)
    assert.match(
      await post('', 'wrong'),
      /refuses your login.*use a valid login.*"field":"services.db.image"/,
    )
    assert.match(await post('/plan'), /blog_db: each replica keeps its data in \/data across updates/)
    assert.match((await skep(node, ['prune', '--dry-run'])).stdout, /\/db@/)
    await post('')
    await node.runsOnce('blog_db')
    assert.match(await member.ok('volume ls --quiet'), /^blog_db_data-\w+\.1$/m)
    await publish(2)
    assert.match(await post('/plan'), /"blog_db","action":"keep".*keeps its image.*pull=true/)
    assert.match(await post('/plan?pull=true'), /"blog_db","action":"update"/)
    await member.ok('stack rm blog')
  })

  test('whatever refuses a new task, it refuses while the old container runs', async () => {
    const bind = (name: string) => {
      mkdirSync(join(dir, name))
      return `type=bind,src=${join(dir, name)},dst=/${name}`
    }
    const [mount, newMount] = [bind('data'), bind('new')]
    await member.ok(
      `${create} --name db --label skep.data=all --mount ${mount} --rollback-monitor 1ms --with-registry-auth ${image('three')} sleep 1000`,
    )
    const { ID } = await node.runsOnce('db')
    const pinned = await imageOf('db')
    const refuses = async (flags: string, error: RegExp) => {
      await member.ok(`service update --detach --no-resolve-image ${flags} db`)
      await eventually(`the error ${error}`, async () =>
        error.test(await member.ok('service ps --no-trunc --format {{.Error}} db')),
      )
      assert.equal((await node.runsOnce('db')).ID, ID)
    }
    const rollBack = async () => {
      await member.ok('service rollback --detach db')
      await eventually('the rollback', async () =>
        /rollback_completed/.test(await member.ok('service inspect db')),
      )
      assert.equal((await node.runsOnce('db')).ID, ID)
    }
    await refuses(`--image ${image('typo')}`, /No such image: \S+typo/)
    await rollBack()
    await refuses('--mount-add type=bind,src=/nowhere,dst=/x', /bind source path does not exist/)
    await rollBack()
    const foreign = registry.put('foreign', '1', Buffer.alloc(1024), { file: Buffer.from('x') }, 's390x')
    await refuses(`--image ${foreign}`, /is built for the architecture s390x/)
    await rollBack()

    await member.ok(
      `run --detach --name rival --network none --mount ${mount} --mount ${newMount} ${pinned} sleep 1000`,
    )
    await refuses(`--mount-add ${newMount}`, /container rival writes to path \S+new/)
    await rollBack()
    // The service has used its own directory before, so there the other writer is only reported.
    await member.ok('service update --detach --no-resolve-image --env-add A=1 db')
    await eventually('the update', async () => (await node.runsOnce('db')).ID !== ID)
    await eventually('the report', async () =>
      /db.1 and the container rival both write to path \S+data/.test((await skep(node, ['status'])).stdout),
    )
    await member.ok('rm --force rival')
    await node.removed('db')
  })

  test('without a login the task is rejected, and says why', async () => {
    await stranger.ok(`${create} --name none ${image('three')} sleep 1000`)
    const text = `"No such image: ${image('three')} (Head "http://${registry.host}/v2/three/manifests/1": no basic auth credentials)"`
    await eventually('the error', async () => (await errorsOf('none')).includes(text))
    assert.match(await stranger.fails(`pull ${image('three')}`), /no basic auth credentials/)
    await node.removed('none')
  })

  test('with a wrong login the task has the error that docs/reference/images.md shows', async () => {
    registry.setUsers({ ann: passwords[2] })
    await member.ok(`${create} --with-registry-auth --restart-condition none --name old-app ${image('one')}`)
    await rejectedWith('old-app', /\S/)
    const [example] = commandsOf('docs/reference/images.md', 'docker service ps')
    const env = { ...process.env, DOCKER_HOST: node.skepd.host }
    const { stdout } = await promisify(exec)(example.text.replace(/ app$/, ' old-app'), { env })
    assertShows(example, stdout.replace('old-app', 'app'), localize)
    await node.removed('old-app')
  })

  test('if the login of the service has expired, the node asks its own helper each time', async () => {
    registry.setUsers({ ann: passwords[2] })
    // The first password that the credential helper returns has also expired.
    const responses = passwords.slice(1).map((Secret) => JSON.stringify({ Username: 'ann', Secret }))
    const script = [
      '#!/bin/sh',
      `[ "$1 $(cat)" = "get ${registry.host}" ] || exit 1`,
      `if mkdir ${dir}/asked; then echo '${responses[0]}'; else echo '${responses[1]}'; fi`,
    ]
    writeFileSync(join(dir, 'docker-credential-fake'), script.join('\n'), { mode: 0o755 })
    writeFileSync(join(dir, 'config.json'), JSON.stringify({ credHelpers: { [registry.host]: 'fake' } }))
    await stranger.ok(`service update --detach --update-failure-action continue --image ${image('four')} app`)
    await rejectedWith('app', /No such image: \S+ \(with this node's own login: .*unauthorized/)
    await runsImage('app', 'four')
  })

  test('a missing image is pulled again until its registry is back', async () => {
    const last = await imageOf('app')
    await registry.kill()
    await member.ok(`rmi --force ${last}`)
    const [container] = await node.containers('app')
    await dockerd.request('POST', `/containers/${container?.Id}/kill`)
    await rejectedWith('app', /No such image: \S+ \(.*connection refused\)/)
    await registry.startAgain()
    assert.equal(await imageOf('app'), last)
  })

  test('no login appears in responses, in the log or unencrypted on disk', async () => {
    const events = `/events?since=1&until=${Math.floor(Date.now() / 1000)}`
    const paths = ['/services', '/tasks', '/skep/v1/services/app/history', events]
    const responses = await Promise.all(paths.map((path) => node.skepd.request('GET', path)))
    for (const { status } of responses) assert.equal(status, 200)
    const { dataRoot } = node.skepd
    const files = readdirSync(dataRoot, { recursive: true, withFileTypes: true }).filter((file) =>
      file.isFile(),
    )
    assert.ok(files.length > 3)
    const texts = [
      node.skepd.log(),
      ...responses.map(({ text }) => text),
      ...files.map((file) => readFileSync(join(file.parentPath, file.name), 'latin1')),
    ]
    // Every X-Registry-Auth header starts with this text, whichever client created it.
    const secrets = [...passwords, Buffer.from('{"username":"').toString('base64')]
    for (const secret of secrets) assert.ok(texts.every((text) => !text.includes(secret)))
  })
})
