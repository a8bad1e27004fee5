import assert from 'node:assert/strict'
import { eventually } from '../../lib/eventually.js'
import { succeeds, type Guard, type Scene } from './guard.js'

const dataOf = ({ name }: Scene) => `${name}_data`

async function createDatabase(scene: Scene, flags = ''): Promise<void> {
  const mount = `--mount src=${dataOf(scene)},dst=/data`
  await succeeds(scene.docker(`service create -d --name ${scene.name} ${flags}${mount} nginx`))
  await eventually('the record of the data', async () => {
    const list = await succeeds(scene.api('GET', `/skep/v1/volumes?names=${dataOf(scene)}`))
    return list.includes('"recorded":true')
  })
}

/** A stopped database without a container, beside a volume that no service uses. */
async function stopDatabase(scene: Scene): Promise<void> {
  await createDatabase(scene)
  await succeeds(scene.api('POST', `/skep/v1/services/${scene.name}/stop?wait=true`))
  await succeeds(scene.api('POST', '/containers/prune'))
  await succeeds(scene.api('POST', '/volumes/create', { Name: `${scene.name}_junk` }))
}

const listVolumes = (scene: Scene) => succeeds(scene.docker(`volume ls -q --filter name=${scene.name}_`))

export const removalGuards: readonly Guard[] = [
  {
    name: "a prune skips a stopped service's data",
    prepare: stopDatabase,
    attempts: {
      docker: (scene) => scene.docker('volume prune -af'),
      'docker-py': (scene) => scene.python("client.volumes.prune({'all': 'true'})"),
      api: (scene) => scene.api('POST', '/v1.41/volumes/prune'),
      skep: 'it prunes no volumes',
    },
    check: async (scene) => assert.equal(await listVolumes(scene), `${dataOf(scene)}\n`),
  },
  {
    name: "a stopped service's volume cannot be removed",
    prepare: stopDatabase,
    attempts: {
      docker: (scene) => scene.docker(`volume rm -f ${dataOf(scene)}`),
      'docker-py': (scene) => scene.python(`client.volumes.get('${dataOf(scene)}').remove()`),
      api: (scene) => scene.api('DELETE', `/volumes/${dataOf(scene)}`),
      skep: (scene) => scene.skep(`volume rm --yes ${dataOf(scene)}`),
    },
    refusal: /has the data of service row.*docker service rm row|is in use by row.*skep down row/,
    async check(scene) {
      assert.match(await listVolumes(scene), /_data\n/)
      await succeeds(scene.docker(`service rm ${scene.name}`))
      await succeeds(scene.docker(`volume rm ${dataOf(scene)}`))
    },
  },
  {
    name: 'a dead node with the only copy of a volume goes only by force',
    nodes: 2,
    async prepare(scene) {
      await createDatabase(scene, '--constraint node.hostname==node-2 ')
      await scene.cluster.node(2).docker.ok('swarm leave')
      await eventually('the node to be down', async () =>
        (await scene.cluster.list()).some((line) => line.startsWith('node-2 down')),
      )
    },
    attempts: {
      docker: (scene) => scene.docker('node rm node-2'),
      'docker-py': (scene) => scene.python("client.nodes.get('node-2').remove()"),
      api: (scene) => scene.api('DELETE', '/nodes/node-2'),
      skep: (scene) => scene.skep('host rm --yes node-2'),
    },
    refusal: /node node-2 has the only copy of volume row\S+_data of row\S+\.1\. .*node rm --force node-2/,
    check: (scene) => succeeds(scene.docker('node rm --force node-2')),
  },
]
