import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { connect } from 'node:tls'
import { WebSocket } from 'ws'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { unpackDebian } from '../../lib/images/debian-packages.js'
import { eventually } from '../../lib/eventually.js'
import { ImageLab, imageStores } from '../../lib/labs/image-lab.js'
import { needs } from '../../lib/needs.js'
import { condaProgram } from '../../lib/images/packages.js'
import { skepPath } from '../../lib/cluster/programs.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { addUser, callAs, callAsRoot, ok, type UserTls } from '../../lib/cluster/users.js'
import { assertNoEscape, createOtherStack, shopService } from '../../lib/attacks/escapes.js'
import { publishDownload, workflowScript } from '../../lib/clients/workflow.js'
import { firstSeed } from '../../sim/seeds.js'

const clis = {
  '20.10': () => '/usr/bin/docker',
  '28': () =>
    join(
      unpackDebian('docker-cli', { suite: 'sid', packages: ['docker-cli', 'iptables'] }),
      'usr/bin/docker',
    ),
  '29': () => condaProgram('docker-cli', '29', 'docker'),
}
/** Each CLI with the manager that it talks to. Manager 1 leads. */
const sessions = Object.keys(clis).map((version, at) => ({ version, manager: 1 + ((firstSeed + at) % 2) }))

const composeFile = `services:
  web:
    build: .
    volumes: [data:/data]
    stop_signal: KILL
    deploy: { update_config: { monitor: 100ms } }
volumes: { data: }`

/** Gives this process a unix socket for a TCP port in the lab. */
const relay = `const net = require('net'), [, path, host] = process.argv
net.createServer((near) => require('stream').pipeline(near, net.connect(2376, host), near, () => {})).listen(path)`

const skip = needs('cli', 'engine', 'nftables', 'conda')

test('a deployer on real engines', { skip }, async (t) => {
  const lab = await ImageLab.start([imageStores.classic, imageStores.containerd])
  t.after(() => lab.stop())
  const { outside } = lab.hosts
  const leader = lab.cluster.node(1)
  const admin = callAsRoot(leader.skepd)
  const home = join(lab.hosts.host(1).dir, 'ci')
  mkdirSync(join(home, 'shop'), { recursive: true })
  await skep(leader, ['label', 'skep.access.listen=:2376', 'skep.allow=all'])

  /** Runs a command line on a machine that is not part of the swarm. */
  const run = async (line: string, version = '20.10') => {
    const env = { PATH: `${join(home, version)}:${process.env['PATH']}`, HOME: home, DOCKER_BUILDKIT: '0' }
    const script = `cd ${home}/shop; skep() { ${process.execPath} ${skepPath} "$@"; }; exec 2>&1; ${line}`
    const child = spawn(...outside.wrap('bash', '-ec', script), { env, stdio: ['ignore', 'pipe', 'inherit'] })
    const [output, [code]] = await Promise.all([
      text(child.stdout),
      once(child, 'close') as Promise<[number]>,
    ])
    return { output, code }
  }
  const succeeds = async (line: string, version?: string) => {
    const { output, code } = await run(line, version)
    assert.equal(code, 0, `${line}\n${output}`)
    return output
  }
  const taskOf = (service: string, version?: string) =>
    succeeds(
      `docker -c ci1 service ps ${service} -f desired-state=running --no-trunc --format {{.Name}}.{{.ID}}`,
      version,
    )
  for (const manager of [1, 2]) {
    const add = `user add ci${manager} --role deploy --stack shop --output ${manager}.dockercontext`
    await succeeds(`skep ${add} -H ${lab.cluster.node(manager).skepd.host}`)
  }

  await t.test('the workflow for GitHub Actions deploys a push, and fails for a bad one', async () => {
    mkdirSync(join(home, 'app'))
    symlinkSync(lab.hosts.host(2).socketPath, outside.path('/run/docker.sock'))
    const web = '{ build: ., environment: [DB_PASSWORD], stop_signal: KILL }'
    writeFileSync(join(home, 'app/compose.yaml'), `name: shop\nservices: { web: ${web}, worker: ${web} }`)
    writeFileSync(join(home, 'app/Dockerfile'), 'FROM busybox\nCMD nc -ll -p 80 -e true')
    await succeeds(`cd ${home}/app; export DOCKER_HOST=${leader.skepd.host}
      skep env set DB_PASSWORD=sesame; skep deploy; skep ci setup --output ../ci.txt --yes >../workflow.yml`)
    const read = (name: string) => readFileSync(join(home, name), 'utf8')
    const job = workflowScript(read('workflow.yml'), {
      ...publishDownload(home),
      SKEP_CONTEXT: read('ci.txt'),
    })
    const push = (command: string) => {
      writeFileSync(join(home, 'app/Dockerfile'), `FROM busybox\nCMD ${command}`)
      return run(`cd ${home}/app; rm -rf ../.docker; ${job}`)
    }

    for (const _ of ['new', 'repeated']) {
      const good = await push('echo open $DB_PASSWORD; exec nc -ll -p 80 -e true')
      assert.equal(good.code, 0, good.output)
    }
    assert.match(await lab.on(1, 'service logs shop_web'), /open sesame/)
    assert.equal((await admin('GET', '/skep/v1/audit')).text.match(/"upload image/g)?.length, 1)
    const bad = await push('echo wrong $DB_PASSWORD; exit 1')
    assert.equal(bad.code, 2, bad.output)
    assert.match(bad.output, /wrong sesame/)
    await succeeds(`skep down shop --yes -H ${leader.skepd.host}`)
  })

  for (const [at, { version, manager }] of sessions.entries()) {
    await t.test(
      `CLI ${version} through manager ${manager}: build, stack deploy, logs and exec`,
      async () => {
        if (!existsSync(join(home, version))) {
          mkdirSync(join(home, version))
          symlinkSync(new Map(Object.entries(clis)).get(version)?.() ?? '', join(home, version, 'docker'))
        }
        const as = (line: string) => succeeds(`export DOCKER_CONTEXT=ci${manager}; ${line}`, version)
        assert.match(await succeeds('docker --version', version), new RegExp(`version ${version}\\.`))
        // The deployer builds on the engine of the other manager, so that the image must be uploaded.
        const own = `--docker host=unix://${lab.hosts.host(3 - manager).socketPath}`
        const contexts = 'for n in 1 2; do docker context import ci$n $n.dockercontext; done'
        await succeeds(`rm -rf ~/.docker; ${contexts}; docker context create own ${own}`, version)
        writeFileSync(join(home, 'shop/compose.yaml'), composeFile)
        writeFileSync(
          join(home, 'shop/Dockerfile'),
          `FROM busybox\nCMD echo build ${at}; exec nc -ll -p 80 -e true`,
        )
        await as('skep deploy --build-on own')
        assert.match(await as('docker service logs shop_web'), new RegExp(`build ${at}`))
        const task = (await taskOf('shop_web', version)).trim()
        assert.equal(await as('echo hello | skep exec web cat'), 'hello\n')
        const privileged = await run(`docker -c ci${manager} exec --privileged ${task} true`, version)
        assert.match(privileged.output, /may not set Privileged/)

        const stack = `version: "3.8"\nservices: { idle: { image: busybox, environment: [N=${at}], deploy: { replicas: 0 } } }`
        writeFileSync(join(home, 'shop/stack.yaml'), stack)
        await as(
          'docker stack services -q shop | xargs -n1 docker service update -d --label-rm skep.container-name',
        )
        await as(
          'docker stack deploy --resolve-image never -c stack.yaml shop; docker stack ps shop; docker stack services shop',
        )
        assert.match(await as('docker service inspect shop_idle'), new RegExp(`N=${at}`))
        const refusals = (await as(`skep audit --user ci${manager}`))
          .split('\n')
          .filter((line) => line.includes('refused'))
        assert.deepEqual(
          refusals.filter((line) => !line.includes(' exec ')),
          [],
        )
      },
    )
  }

  const create =
    'service create -d -l com.docker.stack.namespace=shop --no-resolve-image --restart-condition none'
  const toError = (service: string) =>
    eventually(
      `${service} to end`,
      async () => (await lab.on(1, `service ps --no-trunc --format {{.Error}} ${service}`)) || false,
    )

  await t.test('a node refuses an existing volume that mounts the host, and its cached images', async () => {
    await lab.on(1, 'volume create -o type=none -o o=bind -o device=/etc shop_host')
    const where = '--constraint node.hostname==node-1 --mount src=shop_host,dst=/host -l skep.scratch=all'
    const built = await lab.on(1, 'service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Image}} shop_web')
    await succeeds(`docker -c ci1 ${create} --name shop_thief ${where} -l skep.image=local ${built}`)
    await succeeds(`docker -c ci1 ${create} --name shop_cached busybox true`)
    await lab.on(1, `${create} --name shop_control ${where} --stop-signal KILL busybox nc -ll -p 80 -e true`)
    assert.match(await toError('shop_thief'), /volume shop_host exists on this node with a driver or options/)
    assert.match(await toError('shop_cached'), /neither the node's cache nor its logins/)
    const task = (await taskOf('shop_control')).trim()
    await eventually('the control to read the host', () => lab.on(1, `exec ${task} ls /host/passwd`))
    await eventually('the refusal', async () =>
      /with a driver or options, so only an administrator/.test(
        (await run(`docker -c ci1 exec ${task} true`)).output,
      ),
    )
  })

  await t.test(
    'a node refuses to let a deployer write to a granted volume that is a directory of the host',
    async () => {
      await lab.on(1, 'volume create -o type=none -o o=bind -o device=/etc directory')
      await ok(admin, 'POST', '/skep/v1/stacks/shop/grants', { add: ['volume=directory'] })
      const where = '--constraint node.hostname==node-1 --mount src=directory,dst=/host -l skep.scratch=all'
      const built = await lab.on(1, 'service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Image}} shop_web')
      await succeeds(`docker -c ci1 ${create} --name shop_writer ${where} -l skep.image=local ${built}`)
      assert.match(await toError('shop_writer'), /as a writable directory of the host/)
      await lab.on(1, 'service rm shop_writer')
    },
  )

  await t.test('the input of a detached exec does not reach the engine as a request', async () => {
    await succeeds(`skep user add thief --role deploy --stack shop --output thief -H ${leader.skepd.host}`)
    const [cert, key] = ['thief/cert.pem', 'thief/key.pem']
    const url = `https://${leader.address}:2376/containers/${(await taskOf('shop_web')).trim()}/exec`
    const created = await succeeds(
      `curl -sS --cacert thief/ca.pem --cert ${cert} --key ${key} --json '{"Cmd":["true"]}' ${url}`,
    )
    const post = (path: string, body: string, headers = '') =>
      `POST ${path} HTTP/1.1\r\nHost: localhost\r\n${headers}Content-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`
    const { Id } = JSON.parse(created) as { Id: string }
    const requests = [
      post(`/exec/${Id}/start`, '{"Detach":true}', 'Connection: Upgrade\r\nUpgrade: tcp\r\n'),
      post('/volumes/create', '{"Name":"stolen"}'),
    ]
    writeFileSync(join(home, 'shop/requests'), requests.join(''))
    const { output } = await run(
      `openssl s_client -quiet -cert ${cert} -key ${key} ${leader.address}:2376 <requests`,
    )
    assert.match(output, /HTTP\/1.1 200/)
    for (const host of lab.hosts.all) assert.doesNotMatch(await host.docker.ok('volume ls'), /stolen/)
  })

  const relays = lab.cluster.nodes.map(({ address }) => {
    const socketPath = join(home, `${address}.sock`)
    outside.spawn('relay', process.execPath, ['-e', relay, socketPath, address])
    return socketPath
  })
  await eventually('the relays', () => relays.every(existsSync))

  await t.test(
    'an exec works over a WebSocket, only for its creator, and until that user is removed',
    async () => {
      const task = (await taskOf('shop_web')).trim()
      const colleague = await addUser(leader.skepd, 'colleague', 'deploy', ['shop'])
      const owner = await addUser(leader.skepd, 'owner', 'deploy', ['shop'])
      const shells = relays.map(async (path) => {
        const body = { AttachStdin: true, AttachStdout: true, Tty: true, Cmd: ['sh'] }
        const { Id } = await ok<{ Id: string }>(
          callAs(owner, { socketPath: path }),
          'POST',
          `/containers/${task}/exec`,
          body,
        )
        const open = async (user: UserTls) => {
          const createConnection = () => connect({ ...user, path, servername: 'localhost' })
          const socket = new WebSocket(`wss://localhost/skep/v1/exec/${Id}/ws`, { createConnection })
          const terminal = { socket, screen: '' }
          socket.on('message', (data: Buffer) => (terminal.screen += data.toString()))
          await once(socket, 'open')
          return terminal
        }
        const stolen = await open(colleague)
        await eventually('the refusal', () => stolen.screen.includes('No such exec instance'))
        const own = await open(owner)
        own.socket.send('echo $((6 * 7))\n')
        await eventually('the answer of the shell', () => own.screen.includes('42'))
        return own.socket
      })
      const sockets = await Promise.all(shells)
      await ok(admin, 'DELETE', '/skep/v1/users/owner')
      await eventually('the shells to end', () =>
        sockets.every(({ readyState }) => readyState === WebSocket.CLOSED),
      )
      const { stdout } = await skep(leader, ['audit', '--stack', 'shop', '--user', 'owner'])
      assert.equal(stdout.match(/exec shop_web\S+ +ok/g)?.length, 2, stdout)
    },
  )

  await t.test("another stack cannot use a deployer's built image", async () => {
    const Image = await lab.on(1, 'service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Image}} shop_web')
    const rival = await addUser(leader.skepd, 'rival', 'deploy', ['blog'])
    const Labels = { [stackLabel]: 'blog', 'skep.image': 'local' }
    const spec = shopService('blog_web', { Labels, container: { Image: Image.trim() } })
    for (const socketPath of relays) {
      const refusal = await callAs(rival, { socketPath })('POST', '/services/create', spec)
      assert.match(refusal.text, /not a built image of stack blog/)
    }
    await ok(admin, 'POST', '/services/create', spec)
  })

  await t.test('curl works with the files', async () => {
    await succeeds(`skep user add eve --role view --output eve -H ${leader.skepd.host}`)
    const files = '--cacert eve/ca.pem --cert eve/cert.pem --key eve/key.pem'
    assert.match(
      await succeeds(`curl -sS ${files} https://${leader.address}:2376/skep/v1/whoami`),
      /"role":"view"/,
    )
  })

  await t.test('no way leads out of the stack', async () => {
    await lab.on(1, 'service rm shop_web shop_idle shop_thief shop_cached shop_control')
    const user = await addUser(leader.skepd, 'mallory', 'deploy', ['shop'])
    const deployers = relays.map((socketPath) => callAs(user, { socketPath }))
    await assertNoEscape(admin, deployers, await createOtherStack(admin, 0))
  })
})
