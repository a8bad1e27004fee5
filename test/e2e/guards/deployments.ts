import assert from 'node:assert/strict'
import { succeeds, type Guard, type Scene } from './guard.js'

const inspect = (scene: Scene, name: string) => succeeds(scene.api('GET', `/services/${name}`))

const shellVariables: Guard = {
  name: 'a deployment from a shell without its variables is refused',
  async prepare(scene) {
    const redis = { image: 'redis', ports: ['${BIND}:16379:6379'], command: '--requirepass ${PW:-}' }
    scene.write('compose.yaml', { services: { redis, web: { image: 'nginx' } } })
    await succeeds(scene.skep('deploy --detach', { BIND: '127.0.0.1', PW: 'hunter2' }))
  },
  attempts: {
    docker: 'docker stack deploy is refused for this stack',
    'docker-py': 'it reads no Compose file',
    api: 'a model has no variables',
    async skep(scene) {
      await succeeds(scene.skep('up --detach web'))
      assert.equal((await scene.skep('deploy --dry-run')).ok, false)
      return scene.skep('deploy --detach')
    },
  },
  refusal: /would lose the variables BIND, PW, which had a value/,
  async check(scene) {
    assert.match(await inspect(scene, `${scene.name}_redis`), /127\.0\.0\.1.*hunter2/)
    await succeeds(scene.skep('deploy --detach --change-variable PW', { BIND: '127.0.0.1' }))
    await succeeds(scene.skep('deploy --detach', { BIND: '127.0.0.1' }))
  },
}

const passing = { services: { db: { image: 'redis', environment: { PW: null } } } }

const passedVariable: Guard = {
  name: 'a variable that is passed on must not vanish',
  async prepare(scene) {
    scene.write('compose.yaml', passing)
    const deploy = scene.name.endsWith('skep')
      ? scene.skep('deploy --detach', { PW: 'hunter2' })
      : scene.docker(`stack deploy --detach -c compose.yaml ${scene.name}`, { PW: 'hunter2' })
    await succeeds(deploy)
  },
  attempts: {
    docker: (scene) => scene.docker(`stack deploy --detach -c compose.yaml ${scene.name}`),
    'docker-py': (scene) => scene.python(`client.services.get('${scene.name}_db').update(env=['PW'])`),
    api: (scene) => scene.api('POST', `/skep/v1/stacks/${scene.name}`, passing),
    skep: (scene) => scene.skep('deploy --detach'),
  },
  refusal: /had the variable PW, which is now unset|would lose the variable PW/,
  check: async (scene) =>
    assert.match(await inspect(scene, `${scene.name}_db`), /"Spec".*?"Env":\["PW=hunter2"\]/),
}

const live = { 'skep.backup': '@daily', 'skep.backup.mode': 'live' }
const dataMount = 'data:/var/lib/postgresql/data'
const database = {
  services: { db: { image: 'postgres', volumes: [dataMount], deploy: { labels: live } } },
  volumes: { data: {} },
}

const liveBackup: Guard = {
  name: 'a live backup of a database is refused',
  prepare: async (scene) => scene.write('compose.yaml', database),
  attempts: {
    docker: (scene) => scene.docker(`stack deploy --detach -c compose.yaml ${scene.name}`),
    'docker-py': (scene) =>
      scene.python(
        `client.services.create('postgres', name='${scene.name}_db', mounts=['${dataMount}'], labels=${JSON.stringify(live)})`,
      ),
    api: (scene) => scene.api('POST', `/skep/v1/stacks/${scene.name}`, database),
    skep: (scene) => scene.skep('deploy'),
  },
  refusal: /corrupt copy of the database/,
  check: async (scene) => assert.match((await scene.api('GET', `/services/${scene.name}_db`)).text, /^404/),
}

export const deploymentGuards: readonly Guard[] = [shellVariables, passedVariable, liveBackup]
