import assert from 'node:assert/strict'
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import type { NetworkSpec, SecretSpec, ServiceSpec } from '../../../../src/model/spec/index.js'
import type { ClusterNode, TestCluster } from '../../../lib/cluster/cluster.js'
import { eventually } from '../../../lib/eventually.js'
import { request } from '../../../lib/clients/http-client.js'

const namespaceLabel = 'com.docker.stack.namespace'
/** Two managers, with two APIs each. */
export const roundKinds = 4

interface Stack {
  readonly networks: readonly NetworkSpec[]
  readonly configs: readonly SecretSpec[]
  readonly secrets: readonly SecretSpec[]
  readonly services: readonly ServiceSpec[]
}

interface Listed {
  readonly ID?: string
  readonly Id?: string
  readonly Version?: { readonly Index: number }
  readonly Spec?: ServiceSpec
  readonly Status?: { readonly State: string }
}

/**
 * Deploys, updates, inspects and removes a stack. Each round uses new names, so anything that retains a name grows.
 * Rounds alternate between the two managers, and between Docker's API and Skep's own.
 */
export async function playRound(cluster: TestCluster, round: number): Promise<void> {
  const name = `stack${round}`
  const manager = cluster.node(1 + (round % 2))
  const deploy = round % roundKinds < 2 ? deployAsDocker : deployAsSkep
  const streams = [await open(manager, '/events'), await open(manager, '/skep/v1/watch')]
  for (const version of [1, 2]) {
    await done(`${name} to be deployed`, () => deploy(manager, name, stackOf(name, round, version)))
    await eventually(`version ${version} of ${name} to run`, async () => {
      const states = (await list(manager, 'tasks', name))
        .filter(({ Spec }) => JSON.stringify(Spec).includes(`VERSION=${version}`))
        .map(({ Status }) => Status?.State)
      const count = (state: string) => states.filter((other) => other === state).length
      return count('running') === 1 && (version === 2 || count('failed') > 0)
    })
    streams.push(await open(manager, `/services/${name}_web/logs?stdout=1&stderr=1&follow=1`))
  }
  for (const path of [`/services/${name}_db/logs?stdout=1`, '/services?status=1', '/skep/v1/status'])
    await done(path, () => call(manager, 'GET', path))
  // One client disconnects before its service is removed, and the others afterwards.
  streams.pop()?.destroy()
  await remove(cluster, manager, name)
  for (const stream of streams) stream.destroy()
}

/** Version 2 changes `web` and the config. */
function stackOf(name: string, round: number, version: number): Stack {
  const Labels = { [namespaceLabel]: name }
  const named = (part: string) => ({ Name: `${name}_${part}`, Labels })
  const file = (part: string) => ({ ...named(part), Data: Buffer.from(name + part).toString('base64') })
  const File = (Name: string) => ({ Name, UID: '0', GID: '0', Mode: 0o444 })
  const container = (script: string) => ({
    Image: 'busybox:latest',
    Labels,
    Command: ['sh', '-c', script],
    StopGracePeriod: 1e8,
  })
  const Networks = [{ Target: `${name}_net` }]
  const web: ServiceSpec = {
    ...named('web'),
    Mode: { Replicated: { Replicas: 1 } },
    UpdateConfig: { Parallelism: 1, Monitor: 1e8 },
    EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 20_000 + (round % 10_000) }] },
    TaskTemplate: {
      Networks,
      ContainerSpec: {
        ...container(`nslookup ${name}_db; nslookup ${name}.example; exec sleep 100000`),
        Env: [`VERSION=${version}`],
        Secrets: [{ SecretName: `${name}_password`, File: File('password') }],
        Configs: [{ ConfigName: `${name}_settings${version}`, File: File('/settings') }],
      },
    },
  }
  const db: ServiceSpec = {
    ...named('db'),
    EndpointSpec: { Mode: 'dnsrr' },
    TaskTemplate: {
      Networks,
      ContainerSpec: {
        ...container('exec sleep 100000'),
        Mounts: [{ Type: 'volume', Source: `${name}_data`, Target: '/data', VolumeOptions: { Labels } }],
      },
    },
  }
  const failing: ServiceSpec = {
    ...named('failing'),
    TaskTemplate: {
      ContainerSpec: { ...container('exit 1'), Env: ['VERSION=1'] },
      RestartPolicy: { Delay: 3600e9 },
    },
  }
  const unplaced: ServiceSpec = {
    ...named('unplaced'),
    TaskTemplate: {
      ContainerSpec: container('true'),
      Placement: { Constraints: ['node.id==none'] },
    },
  }
  return {
    networks: [{ ...named('net'), Driver: 'overlay' }],
    secrets: [file('password')],
    configs: [file(`settings${version}`)],
    services: [web, db, failing, unplaced],
  }
}

async function deployAsSkep(manager: ClusterNode, name: string, stack: Stack): Promise<void> {
  await call(manager, 'POST', `/skep/v1/stacks/${name}/specs/plan`, stack)
  await call(manager, 'POST', `/skep/v1/stacks/${name}/specs`, stack)
  await call(manager, 'GET', `/skep/v1/stacks/${name}/history`)
}

/** Makes the API calls of `docker stack deploy`, because the CLI itself would use most of the CPU time. */
async function deployAsDocker(manager: ClusterNode, name: string, stack: Stack): Promise<void> {
  const create = async (kind: string, spec: unknown) =>
    JSON.parse(await call(manager, 'POST', `/${kind}/create`, spec)) as Listed
  if ((await list(manager, 'networks', name)).length === 0)
    for (const spec of stack.networks) await create('networks', spec)
  const ids = new Map<string | undefined, string | undefined>()
  for (const kind of ['secrets', 'configs'] as const) {
    for (const { ID, Spec } of await list(manager, kind, name)) ids.set(Spec?.Name, ID)
    for (const spec of stack[kind]) if (!ids.has(spec.Name)) ids.set(spec.Name, (await create(kind, spec)).ID)
  }
  for (const service of stack.services) {
    const { Secrets = [], Configs = [], ...rest } = service.TaskTemplate?.ContainerSpec ?? {}
    const ContainerSpec = {
      ...rest,
      Secrets: Secrets.map((ref) => ({ ...ref, SecretID: ids.get(ref.SecretName) })),
      Configs: Configs.map((ref) => ({ ...ref, ConfigID: ids.get(ref.ConfigName) })),
    }
    const spec = { ...service, TaskTemplate: { ...service.TaskTemplate, ContainerSpec } }
    const old = (await list(manager, 'services', name)).find(({ Spec }) => Spec?.Name === spec.Name)
    if (old === undefined) await create('services', spec)
    else await call(manager, 'POST', `/services/${old.ID}/update?version=${old.Version?.Index}`, spec)
  }
}

/** Removes a stack as `docker stack rm` does. Also removes its volume, which the swarm would otherwise keep track of. */
async function remove(cluster: TestCluster, manager: ClusterNode, name: string): Promise<void> {
  for (const kind of ['services', 'secrets', 'configs', 'networks']) await removeAll(manager, kind, name)
  await eventually(
    `the tasks of ${name} to go`,
    async () => !(await call(manager, 'GET', '/tasks')).includes(`"${name}"`),
  )
  const volume = `${name}_data`
  await done(`${volume} to go`, async () => {
    for (const node of cluster.nodes) await call(node, 'DELETE', `/volumes/${volume}?force=1`)
    if ((await call(manager, 'GET', '/skep/v1/volumes')).includes(volume))
      await call(manager, 'POST', `/skep/v1/volumes/forget?volume=${volume}`)
  })
}

async function removeAll(manager: ClusterNode, kind: string, name: string): Promise<void> {
  await done(`${kind} of ${name} to go`, async () => {
    for (const { Id, ID = Id } of await list(manager, kind, name))
      await call(manager, 'DELETE', `/${kind}/${ID}`)
  })
}

/** Retries a refused step, because an object may still be in use, or the managers may be holding an election. */
async function done(what: string, step: () => Promise<unknown>): Promise<void> {
  await eventually(what, () => step().then(() => true))
}

async function list(manager: ClusterNode, kind: string, name: string): Promise<readonly Listed[]> {
  const filters = encodeURIComponent(JSON.stringify({ label: [`${namespaceLabel}=${name}`] }))
  return JSON.parse(await call(manager, 'GET', `/${kind}?filters=${filters}`)) as readonly Listed[]
}

/** Makes an API call that must succeed, and returns the response body. */
async function call({ skepd }: ClusterNode, method: string, path: string, body?: unknown): Promise<string> {
  const { status, text } = await request({ socketPath: skepd.socketPath }, method, path, { body })
  assert.ok(status < 300, `${method} ${path}: ${status} ${text}`)
  return text
}

/** Opens a streaming response, and reads it until the caller destroys it. */
function open({ skepd }: ClusterNode, path: string): Promise<IncomingMessage> {
  return eventually(path, async () => {
    const asked = get({ socketPath: skepd.socketPath, path, agent: false })
    const [response] = (await once(asked, 'response')) as [IncomingMessage]
    response.resume().on('error', () => response.destroy())
    assert.equal(response.statusCode, 200, path)
    return response
  })
}
