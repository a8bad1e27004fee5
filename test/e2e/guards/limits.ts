import assert from 'node:assert/strict'
import { succeeds, type Guard, type Scene } from './guard.js'

const billion = 1_000_000_000
const modelOf = (web: object) => ({ services: { web: { image: 'nginx', ...web } } })
const listReplicas = (scene: Scene) =>
  succeeds(scene.docker(['service', 'ls', '--filter', `name=${scene.name}_`, '--format', '{{.Replicas}}']))

/** A new service that the daemon must refuse. @param python the same service as arguments of docker-py. */
function refusedService(name: string, web: object, python: string, refusal: RegExp): Guard {
  return {
    name,
    prepare: async (scene) => scene.write('compose.yaml', modelOf(web)),
    attempts: {
      docker: (scene) => scene.docker(`stack deploy --detach -c compose.yaml ${scene.name}`),
      'docker-py': (scene) =>
        scene.python(`client.services.create('nginx', name='${scene.name}_web', ${python})`),
      api: (scene) => scene.api('POST', `/skep/v1/stacks/${scene.name}`, modelOf(web)),
      skep: (scene) => scene.skep('deploy'),
    },
    refusal,
    check: async (scene) => assert.equal(await listReplicas(scene), ''),
  }
}

const tooManyReplicas = /it asks for 1000000000 replicas, and the limit is 100,000 replicas/

const scaling: Guard = {
  name: 'scaling to a billion replicas',
  async prepare(scene) {
    scene.write('compose.yaml', modelOf({}))
    await succeeds(scene.skep('deploy --detach'))
  },
  attempts: {
    docker: (scene) => scene.docker(`service scale ${scene.name}_web=${billion}`),
    'docker-py': (scene) => scene.python(`client.services.get('${scene.name}_web').scale(${billion})`),
    api: (scene) => scene.api('POST', `/skep/v1/stacks/${scene.name}/plan`, modelOf({ scale: billion })),
    skep: (scene) => scene.skep(`scale web=${billion}`),
  },
  refusal: tooManyReplicas,
  check: async (scene) => assert.match(await listReplicas(scene), /^[01]\/1\n$/),
}

export const limitGuards: readonly Guard[] = [
  refusedService(
    'a billion replicas',
    { deploy: { replicas: billion } },
    `mode=docker.types.ServiceMode('replicated', ${billion})`,
    tooManyReplicas,
  ),
  scaling,
  refusedService(
    'too many variables',
    { environment: Array.from({ length: 20_001 }, (_, at) => `V${at}=1`) },
    `env=[f'V{at}=1' for at in range(20001)]`,
    /it has 20001 variables, and the limit is 20,000 entries/,
  ),
]
