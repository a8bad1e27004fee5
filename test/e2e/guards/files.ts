import assert from 'node:assert/strict'
import { succeeds, type Guard, type Scene } from './guard.js'

const hasNoService = async (scene: Scene) =>
  assert.equal(await succeeds(scene.docker(`service ls -q --filter name=${scene.name}`)), '')
const deploy = (scene: Scene, model: unknown) => scene.api('POST', `/skep/v1/stacks/${scene.name}`, model)

const readsItself = 'it reads the files itself, and sends only the result'
const cut = { services: { web: { image: 'nginx', command: 'true && false' } } }
const latin1 = Buffer.from(JSON.stringify({ services: { web: { image: 'nginx', user: 'grüß' } } }), 'latin1')

/** A service whose labels have less usual spellings. */
function spelled(
  name: string,
  mode: string,
  labelsOf: (scene: Scene) => Readonly<Record<string, string>>,
): Guard {
  const modelOf = (scene: Scene) => ({
    services: { web: { image: 'nginx', deploy: { mode, labels: labelsOf(scene) } } },
  })
  return {
    name,
    prepare: async (scene) => scene.write('compose.yaml', modelOf(scene)),
    attempts: {
      docker: (scene) => scene.docker(`stack deploy --detach -c compose.yaml ${scene.name}`),
      'docker-py': (scene) =>
        scene.python(
          `client.services.create('nginx', name='${scene.name}_web', mode={'${mode === 'replicated' ? 'Replicated' : 'ReplicatedJob'}': {}}, labels=${JSON.stringify(labelsOf(scene))})`,
        ),
      api: (scene) => deploy(scene, modelOf(scene)),
      skep: (scene) => scene.skep('deploy --detach'),
    },
    async check(scene) {
      const text = await succeeds(
        scene.docker(['service', 'inspect', '-f', '{{json .Spec.Labels}}', `${scene.name}_web`]),
      )
      const labels = JSON.parse(text) as object
      assert.deepEqual({ ...labels, ...labelsOf(scene) }, labels)
    },
  }
}

export const fileGuards: readonly Guard[] = [
  {
    name: 'a password that an env file would cut is refused',
    async prepare(scene) {
      scene.write('compose.yaml', { services: { web: { image: 'nginx', env_file: '.env' } } })
      scene.write('.env', 'A=1\nPW=k$Xq7fT2mZ\n')
    },
    attempts: {
      docker: readsItself,
      'docker-py': readsItself,
      api: readsItself,
      skep: (scene) => scene.skep('deploy'),
    },
    refusal: /^(?!.*Xq7).*\.env:2: PW: has a \$/s,
    check: hasNoService,
  },
  {
    name: 'a command that would be cut is refused',
    prepare: async (scene) => scene.write('compose.yaml', cut),
    attempts: {
      docker: readsItself,
      'docker-py': readsItself,
      api: (scene) => deploy(scene, cut),
      skep: (scene) => scene.skep('deploy'),
    },
    refusal: /services.web.command: has &&.*sh\s-c/s,
    check: hasNoService,
  },
  {
    name: 'a file in Latin-1 is refused',
    prepare: async (scene) => scene.write('compose.yaml', latin1),
    attempts: {
      docker: readsItself,
      'docker-py': readsItself,
      api: (scene) => deploy(scene, latin1),
      skep: (scene) => scene.skep('deploy'),
    },
    refusal: /(400 the model|compose.yaml) is not valid UTF-8/,
    check: hasNoService,
  },
  spelled('a domain may have capitals, and a size a space', 'replicated', ({ name }) => ({
    'skep.http': `${name}.Example.org:80`,
    'skep.shm-size': '64 MB',
  })),
  spelled('a step may have a start, and a duration days', 'replicated-job', () => ({
    'skep.cron': '0/15 * 1 1 *',
    'skep.cron.timeout': '1d',
  })),
]
