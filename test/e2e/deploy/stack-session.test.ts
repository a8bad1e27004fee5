import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { Cost } from '../../lib/clients/cost-meter.js'
import { downloadScript } from '../../lib/clients/workflow.js'
import { skepPath } from '../../lib/cluster/programs.js'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { Dockerd } from '../../lib/engines/dockerd.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { Skepd } from '../../lib/cluster/skepd.js'

interface Release {
  readonly tag: string
  readonly site: string
  /** The command of the `worker` service. */
  readonly worker: string
}

/**
 * `web` needs a healthy `db`, which takes a second. All services listen on a port, because updates wait longer for
 * those that do not.
 */
const composeFile = ({ tag, site, worker }: Release) => `services:
  web:
    image: busybox:${tag}
    command: sh -c 'cat /site; echo; httpd -f'
    init: true
    configs: [site]
    depends_on:
      db: { condition: service_healthy }
    deploy: { replicas: 2, update_config: { parallelism: 2, monitor: 500ms } }
  worker:
    image: busybox:1
    command: ${worker}
    init: true
    depends_on: [db]
    deploy:
      restart_policy: { delay: 0s }
      update_config: { monitor: 1s }
      rollback_config: { monitor: 500ms }
  db:
    image: busybox:1
    command: sh -c 'sleep 1; touch /ready; httpd -f'
    init: true
    healthcheck: { test: [CMD, test, -e, /ready], interval: 300ms, start_period: 20s, start_interval: 300ms }
configs:
  site: { content: ${site} }
`

/** The most that each command may cost. Lower these numbers when you can. */
const budgets: Readonly<Record<string, Cost>> = {
  '--help': { requests: 0, roundTrips: 0 },
  ps: { requests: 4, roundTrips: 2 },
  logs: { requests: 7, roundTrips: 2 },
  'exec web true': { requests: 5, roundTrips: 5 },
  // It changes nothing.
  deploy: { requests: 15, roundTrips: 12 },
}
const costMeter = fileURLToPath(new URL('../../lib/clients/cost-meter.js', import.meta.url))

describe('a team deploys its shop', { skip: needs('cli', 'engine') }, () => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-shop-'))
  const file = join(directory, 'compose.yaml')
  let dockerd: Dockerd
  let skepd: Skepd
  let docker: DockerCli

  before(async () => {
    dockerd = await Dockerd.start()
    await dockerd.importBusybox('busybox:1', 'busybox:2')
    skepd = await Skepd.start({ engine: dockerd.host, wrap: (...command) => dockerd.inside(...command) })
    docker = new DockerCli(skepd.host)
    await docker.ok('swarm init --advertise-addr 127.0.0.1 --listen-addr 127.0.0.1:0')
  })
  after(async () => {
    docker?.dispose()
    await skepd?.stop()
    await dockerd?.stop()
    rmSync(directory, { recursive: true })
  })

  const first: Release = { tag: '1', site: 'hello', worker: 'httpd -f' }
  const deploy = (release: Release) => {
    writeFileSync(file, composeFile(release))
    return skep({ skepd }, ['deploy', 'shop', '-c', file])
  }
  const tasks = (stack: string) => docker.ok(`stack ps --no-trunc --format {{.ID}} ${stack}`)

  test('the website waits until the database is healthy, and reports that meanwhile', async () => {
    const deployed = deploy(first)
    const line = 'service ps --no-trunc --format {{.CurrentState}}:{{.Error}} shop_web'
    await eventually('the reason', async () => {
      const { stdout } = await docker.run(line.split(' '))
      return /^Pending .*:"?waits for shop_db to be healthy"?$/m.test(stdout)
    })
    const { code, stdout, stderr } = await deployed
    assert.equal(code, 0, stderr)
    assert.match(stdout, /^shop_db +healthy +1 of 1[^]*^shop_web +running +2 of 2/m)
  })

  test('a new image and a new config reach the containers', async () => {
    const { code, stdout, stderr } = await deploy({ ...first, tag: '2', site: 'welcome' })
    assert.equal(code, 0, stderr)
    assert.match(
      stdout,
      /^~ +service +shop_web +config shop_site has changed\n +image: busybox:1 -> busybox:2$/m,
    )
    assert.match(await docker.ok('service logs --raw shop_web'), /welcome/)
  })

  test('a broken release is rolled back, and the last log lines of its container are shown', async () => {
    const worker = `sh -c 'echo no such table; exit 3'`
    const { code, stdout, stderr } = await deploy({ tag: '2', site: 'welcome', worker })
    assert.equal(code, 2, stdout)
    assert.match(stdout, /^shop_worker +rolled-back +1 of 1/m)
    assert.match(
      stderr,
      /^! shop_worker: exited with code 3 on \S+\n {2}\| no such table\n {2}shop_worker runs its previous release again\n {2}Correct the cause, and repeat the deployment\.\n$/,
    )
  })

  test('a rollback takes the whole stack back to an earlier deployment', async () => {
    const history = await skep({ skepd }, ['history', 'shop'])
    assert.match(history.stdout, /^4 \(now\) .*\n3 .*\n2 .*\n.*\n1 /m)
    const { code, stdout, stderr } = await skep({ skepd }, ['rollback', 'shop', '--to', '1'])
    assert.equal(code, 0, `${stdout}\n${stderr}`)
    assert.deepEqual(stdout.match(/(?<=^~ +service +)\w+/gm), ['shop_web'])
    const images = await docker.ok('service ps --filter desired-state=running --format {{.Image}} shop_web')
    assert.equal(images, 'busybox:1\nbusybox:1\n')
  })

  /** Runs a script in a new directory with these files, in which `skep` finds a project with the directory's name. */
  const runIn = (name: string, files: Readonly<Record<string, string>>, script: string) => {
    const cwd = join(directory, name)
    mkdirSync(cwd, { recursive: true })
    for (const [path, text] of Object.entries(files)) writeFileSync(join(cwd, path), text)
    const env = { ...process.env, DOCKER_HOST: skepd.host, DOCKER_BUILDKIT: '0' }
    return promisify(execFile)('bash', ['-ec', `exec </dev/null\n${script}`], { cwd, env })
  }

  test('the daily commands wait for few round trips', async (t) => {
    const moved = `${process.execPath} ${skepPath} deploy --change-files`
    await runIn('shop', { 'compose.yaml': composeFile(first) }, moved)
    for (const [line, budget] of Object.entries(budgets)) {
      const command = `${process.execPath} --import ${costMeter} ${skepPath} ${line}`
      const { stderr } = await runIn('shop', { 'compose.yaml': composeFile(first) }, command)
      const cost = JSON.parse(/^cost: (.*)/m.exec(stderr)?.[1] ?? stderr) as Cost
      t.diagnostic(`${line}: ${JSON.stringify(cost)}`)
      assert.equal(cost.requests > 0, budget.requests > 0)
      for (const kind of ['requests', 'roundTrips'] as const)
        assert.ok(cost[kind] <= budget[kind], `skep ${line} needs ${cost[kind]} ${kind}`)
    }
  })

  test('the download builds and deploys without the package, and builds each image once', async () => {
    const service = { stop_signal: 'SIGKILL', deploy: { update_config: { monitor: '100ms' } } }
    const services = {
      web: { ...service, build: '.', environment: ['WORD'] },
      worker: { ...service, build: '.' },
      cron: { ...service, build: { dockerfile: 'cron' } },
    }
    const files = {
      'compose.yaml': JSON.stringify({ services }),
      Dockerfile: 'FROM busybox:1\nCMD echo built; httpd -f',
      cron: 'FROM blog-web\nLABEL role=cron',
      'prod.env': 'WORD=sesame',
    }
    const script = `${downloadScript(directory)}
      skep --env-file prod.env deploy >&2; skep logs web; skep exec web sh -c 'echo $WORD'; skep ps --format json >&2`
    const { stdout, stderr } = await runIn('blog', files, script)
    assert.match(stdout, /^blog_web\.1 \| built\nsesame\n$/m)
    assert.deepEqual(stderr.match(/(?<=^Built ).*(?= in )/gm), ['blog-web, blog-worker', 'blog-cron'])
    assert.doesNotMatch(stderr, /^(web|cron) \| /m, 'a build that succeeds keeps its log to itself')
  })

  test('a stack of docker stack deploy is taken over without new tasks', async () => {
    writeFileSync(
      file,
      `version: '3.8'\nservices:\n  web: { image: 'busybox:1', command: httpd -f, init: true }\n`,
    )
    await docker.ok(`stack deploy --detach=true --resolve-image=never -c ${file} old`)
    await eventually('a task', async () => (await tasks('old')) !== '')
    const before = await tasks('old')
    const { code, stdout, stderr } = await skep({ skepd }, ['deploy', 'old', '-c', file])
    assert.equal(code, 0, stderr)
    assert.match(stdout, /^~ +service +old_web +container_name: \+ old-web-1$/m)
    assert.equal(await tasks('old'), before)
  })
})
