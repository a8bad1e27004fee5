import assert from 'node:assert/strict'
import { join } from 'node:path'
import { condaProgram } from '../../../lib/images/packages.js'
import { becomes, get, type Scene } from '../scene.js'
import { Shell } from '../shell.js'
import { outsideRecord, stacksDirectory, type AppSwarm } from '../swarm.js'

/** Runs Docker Compose on the second host. */
function run(swarm: AppSwarm, line: string): Promise<string> {
  const host = swarm.hosts.host(2)
  const env = [`DOCKER_HOST=${swarm.dockerHost(host)}`, `DOCKER_CONFIG=${host.docker.config}`]
  const file = join(stacksDirectory, 'compose/compose.yaml')
  return host.exec('env', ...env, condaProgram('docker-compose', '2.40'), '--file', file, ...line.split(' '))
}

const wiki = (swarm: AppSwarm) => Shell.inContainer(swarm.hosts.host(2), 'wiki-wiki-1')
const lookUpOutside = `nslookup -type=a ${outsideRecord.name} | grep -o ${outsideRecord.address}`

async function isConnected(swarm: AppSwarm): Promise<void> {
  const auth = await swarm.task('compose_auth')
  await becomes(() => wiki(swarm).run(get('http://auth')), 'auth-1')
  await becomes(() => wiki(swarm).run(get('http://search')), 'search-1')
  await becomes(() => auth.run(get('http://wiki')), 'wiki-1')
  assert.equal(await wiki(swarm).run(lookUpOutside), outsideRecord.address)
}

export const compose: Scene = {
  name: 'compose',
  images: ['nginx'],
  steps: {
    async 'a container in a bridge and an overlay finds local, swarm and outside names'(swarm) {
      await run(swarm, 'up --detach')
      await isConnected(swarm)
    },
    async 'a second `up` keeps the containers'(swarm) {
      const before = await run(swarm, 'ps --quiet')
      await run(swarm, 'up --detach')
      assert.equal(await run(swarm, 'ps --quiet'), before)
    },
  },
  probes: async (swarm) => [
    wiki(swarm).probe(`${get('http://auth')} && ${get('http://search')} && ${lookUpOutside}`),
    (await swarm.task('compose_auth')).probe(get('http://wiki')),
  ],
  changes: {
    async 'a stopped container has no name until it starts again'(swarm) {
      const auth = await swarm.task('compose_auth')
      await run(swarm, 'stop')
      await becomes(() => auth.run('nslookup -type=a wiki | grep -o NXDOMAIN'), 'NXDOMAIN')
      await run(swarm, 'start')
      await isConnected(swarm)
    },
    async 'containers are connected after `restart`, `--force-recreate` and `down`'(swarm) {
      for (const lines of [['restart'], ['up --detach --force-recreate'], ['down', 'up --detach']]) {
        for (const line of lines) await run(swarm, line)
        await isConnected(swarm)
      }
    },
  },
}
