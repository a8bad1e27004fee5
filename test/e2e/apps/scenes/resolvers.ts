import assert from 'node:assert/strict'
import { becomes, type Scene } from '../scene.js'
import { outsideRecord, type AppSwarm } from '../swarm.js'

const libraries = ['glibc', 'musl', 'go']
const service = 'resolvers_client'

/** Returns the sorted addresses that each DNS name must resolve to. */
async function expectedRecords(swarm: AppSwarm): Promise<Record<string, readonly string[]>> {
  const clients = await swarm.tasks(service, 3)
  const tasks = (await Promise.all(clients.map((client) => client.run('hostname -i')))).sort()
  const vip = await swarm.manager.ok(
    `service inspect --format {{range.Endpoint.VirtualIPs}}{{.Addr}}{{end}} ${service}`,
  )
  const balanced = swarm.hasLoadBalancer ? vip.split('/', 1) : tasks
  return {
    client: balanced,
    'client.': balanced,
    CLIENT: balanced,
    'client.internal': balanced,
    [service]: balanced,
    'client.resolvers_default': balanced,
    'tasks.client': tasks,
    [`tasks.${service}`]: tasks,
    [outsideRecord.name]: [outsideRecord.address],
  }
}

async function findsAllNames(swarm: AppSwarm, library: string): Promise<void> {
  const records = await expectedRecords(swarm)
  for (const client of await swarm.tasks(service, 3)) {
    await becomes(async () => {
      const output = await client.run(`lookup-${library} ${Object.keys(records).join(' ')}`)
      return output.split('\n').map((line): readonly string[] => line.split(' ').sort())
    }, Object.values(records))
    // The second name belongs to a service in another network.
    for (const name of ['missing', 'nginx_front'])
      await assert.rejects(client.run(`lookup-${library} ${name}`), { code: 2 })
  }
}

export const resolvers: Scene = {
  name: 'resolvers',
  images: ['resolvers'],
  steps: Object.fromEntries(
    libraries.map((library) => [
      `${library} finds services, tasks and outside names`,
      (swarm: AppSwarm) => findsAllNames(swarm, library),
    ]),
  ),
  async probes(swarm) {
    const records = await expectedRecords(swarm)
    const names = ['client', 'tasks.client', outsideRecord.name]
    const count = names.flatMap((name) => records[name]).length
    const lookups = libraries.map(
      (library) => `[ $(lookup-${library} ${names.join(' ')} | wc -w) = ${count} ]`,
    )
    return (await swarm.tasks(service, 3)).map((client) => client.probe(lookups.join(' && ')))
  },
}
