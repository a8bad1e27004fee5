import assert from 'node:assert/strict'
import { succeeds, type Guard } from './guard.js'

/** A new service with a label that the daemon must refuse. */
function refusedLabel(name: string, key: string, refusal: RegExp): Guard {
  const labels = { [key]: '10.0.0.0/8' }
  const model = { services: { web: { image: 'nginx', deploy: { labels } } } }
  return {
    name,
    prepare: async (scene) => scene.write('compose.yaml', model),
    attempts: {
      docker: (scene) => scene.docker(`stack deploy --detach -c compose.yaml ${scene.name}`),
      'docker-py': (scene) =>
        scene.python(
          `client.services.create('nginx', name='${scene.name}', labels=${JSON.stringify(labels)})`,
        ),
      api: (scene) => scene.api('POST', `/skep/v1/stacks/${scene.name}`, model),
      skep: (scene) => scene.skep('deploy'),
    },
    refusal,
    check: async (scene) =>
      assert.equal(await succeeds(scene.docker(`service ls -q --filter name=${scene.name}`)), ''),
  }
}

export const labelGuards: readonly Guard[] = [
  refusedLabel('a misspelt label is refused', 'skep.http.alow', /skep\.http\.allow/),
]
