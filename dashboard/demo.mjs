// Starts a demo swarm: `node dashboard/demo.mjs [PORT]` runs one manager and some simulated workers, with services in
// every state that the dashboard shows. Ctrl+C ends it, and leaves nothing behind.
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { argv } from 'node:process'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'

const bin = fileURLToPath(new URL('../dist/bin/', import.meta.url))
const address = '127.0.0.1'

/** Starts the demo swarm. Returns its URL, and a function that stops it. */
async function startDemo({ port = 2875, workers = 4 } = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'skep-demo-'))
  const url = `http://${address}:${port}`
  const children = []
  const run = (...args) =>
    children.push(spawn(process.execPath, args, { stdio: ['ignore', 'ignore', 'inherit'] }))
  const stop = async () => {
    for (const child of children.toReversed()) {
      child.kill()
      if (child.exitCode === null) await new Promise((resolve) => child.once('exit', resolve))
    }
    rmSync(folder, { recursive: true, force: true })
  }
  const call = async (method, path, body) => {
    const response = await fetch(url + path, {
      method,
      ...(body && { headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) }),
    })
    const text = await response.text()
    if (!response.ok) throw new Error(`${method} ${path}: ${text}`)
    return text && !path.startsWith('/_ping') ? JSON.parse(text) : undefined
  }
  try {
    const flags = [
      '--data-root',
      folder,
      '--engine',
      'simulated',
      '--hostname',
      'amber',
      '--log-level',
      'error',
    ]
    run(
      join(bin, 'skepd.js'),
      '--host',
      `tcp://${address}:${port}`,
      ...flags,
      '--sim-cpus',
      '4',
      '--sim-memory',
      '8589934592',
    )
    await until(() => {
      if (children[0].exitCode !== null) throw new Error('skepd did not start')
      return call('GET', '/_ping').then(
        () => true,
        () => false,
      )
    })
    const cluster = `${address}:${port + 1}`
    await call('POST', '/swarm/init', { ListenAddr: cluster, AdvertiseAddr: cluster })
    const { JoinTokens } = await call('GET', '/swarm')
    run(
      join(bin, 'skep.js'),
      'sim',
      '--nodes',
      String(workers),
      '--join-token',
      JoinTokens.Worker,
      '--manager',
      cluster,
    )
    await until(
      async () =>
        (await call('GET', '/nodes')).filter(({ Status }) => Status.State === 'ready').length > workers,
    )
    return { url, call, stop }
  } catch (error) {
    await stop()
    throw error
  }
}

/** Waits for a condition. */
async function until(isDone) {
  while (!(await isDone())) await delay(200)
}

/** Creates two running stacks, a pending task, a failing task, and an update that was rolled back. */
async function fillDemo({ call }) {
  const stack = (name) => ({ 'com.docker.stack.namespace': name })
  const create = (name, image, { labels = {}, container = {}, template = {}, mode, ...spec } = {}) =>
    call('POST', '/services/create', {
      Name: name,
      Labels: name.includes('_') ? stack(name.split('_')[0]) : {},
      TaskTemplate: { ContainerSpec: { Image: image, Labels: labels, ...container }, ...template },
      Mode: mode ?? { Replicated: { Replicas: 2 } },
      ...spec,
    })
  const update = async (name, change) => {
    const { Spec, Version } = await call('GET', `/services/${name}`)
    change(Spec)
    await call('POST', `/services/${name}/update?version=${Version.Index}`, Spec)
  }
  const replicas = (Replicas) => ({ Replicated: { Replicas } })
  const reserved = (cpus, mib) => ({
    Resources: { Reservations: { NanoCPUs: cpus * 1e9, MemoryBytes: mib * 2 ** 20 } },
  })
  const log = (line) => ({ 'skep.sim.log': `${line}@2s` })

  const { ID: password } = await call('POST', '/secrets/create', {
    Name: 'shop_db-password',
    Data: 'czNjcmV0',
    Labels: {},
  })
  await call('POST', '/secrets/create', { Name: 'old-api-key', Data: 'czNjcmV0', Labels: {} })
  const { ID: config } = await call('POST', '/configs/create', {
    Name: 'shop_nginx.conf',
    Data: 'c2VydmVyIHt9',
    Labels: {},
  })
  const { Id: network } = await call('POST', '/networks/create', {
    Name: 'shop_back',
    Driver: 'overlay',
    Labels: stack('shop'),
  })
  const networks = { Networks: [{ Target: network }] }
  const file = (name) => ({ Name: name, UID: '0', GID: '0', Mode: 292 })

  await create('shop_web', 'nginx:1.27', {
    mode: replicas(4),
    labels: log('GET /cart 200'),
    container: { Configs: [{ ConfigID: config, ConfigName: 'shop_nginx.conf', File: file('nginx.conf') }] },
    template: { ...networks, ...reserved(0.5, 256) },
    EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080, Protocol: 'tcp' }] },
  })
  await create('shop_db', 'postgres:17', {
    mode: replicas(1),
    container: {
      Secrets: [{ SecretID: password, SecretName: 'shop_db-password', File: file('password') }],
      Mounts: [{ Type: 'volume', Source: 'shop_db', Target: '/var/lib/postgresql/data' }],
    },
    template: { ...networks, ...reserved(1, 2048) },
  })
  await create('shop_cache', 'redis:7.4', {
    mode: replicas(2),
    template: { ...networks, ...reserved(0.25, 512) },
  })
  await create('metrics_agent', 'prom/node-exporter:v1.9.1', {
    mode: { Global: {} },
    template: reserved(0.1, 64),
  })
  await create('metrics_grafana', 'grafana/grafana:12.3', { mode: replicas(1), template: reserved(0.5, 512) })
  await create('shop_search', 'elasticsearch:9.2.1', { mode: replicas(1), template: reserved(2, 12_288) })
  await create('shop_worker', 'ghcr.io/example/worker:1.4', {
    labels: log('job done'),
    template: reserved(0.25, 128),
    UpdateConfig: { Parallelism: 0, FailureAction: 'continue', MaxFailureRatio: 0, Order: 'stop-first' },
  })
  await create('blog_api', 'ghcr.io/example/blog-api:2.0', {
    UpdateConfig: {
      Parallelism: 1,
      FailureAction: 'rollback',
      Monitor: 2e9,
      MaxFailureRatio: 0,
      Order: 'stop-first',
    },
  })
  await call('POST', '/nodes/sim-4/update?version=' + (await call('GET', '/nodes/sim-4')).Version.Index, {
    Role: 'worker',
    Availability: 'drain',
    Labels: { zone: 'b' },
  })
  const isRunning = async (name) =>
    (await call('GET', `/skep/v1/status?name=${name}`)).services.every(({ state }) => state === 'converged')
  await until(() => isRunning('blog_api'))
  await until(() => isRunning('shop_worker'))
  const breakIt = (exit) => (spec) => {
    const { ContainerSpec } = spec.TaskTemplate
    ContainerSpec.Labels = {
      ...ContainerSpec.Labels,
      'skep.sim.exit': exit,
      'skep.sim.log': 'Error: cannot reach queue:5672@100ms',
    }
    ContainerSpec.Image = ContainerSpec.Image.replace(/\.\d$/, '.9')
  }
  await update('blog_api', breakIt('1@300ms'))
  await update('shop_worker', breakIt('3@500ms'))
  const stateOf = async (name) => (await call('GET', `/skep/v1/status?name=${name}`)).services[0]?.state
  await until(async () => (await stateOf('blog_api')) === 'rolled-back')
  await until(async () => (await stateOf('shop_worker')) === 'failing')
}

const demo = await startDemo({ port: Number(argv[2] ?? 2875), workers: Number(argv[3] ?? 4) })
for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, () => void demo.stop().then(() => process.exit(0)))
await fillDemo(demo)
console.log(`The dashboard is at ${demo.url}/ui`)
