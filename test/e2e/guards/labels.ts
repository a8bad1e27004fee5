import assert from 'node:assert/strict'
import type { ServiceSpec, SwarmSpec } from '../../../src/model/spec/index.js'
import { eventually } from '../../lib/eventually.js'
import { succeeds, type Guard, type Scene } from './guard.js'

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

async function inspect(scene: Scene, path: string) {
  return JSON.parse(await succeeds(scene.api('GET', path))) as {
    Spec: ServiceSpec & SwarmSpec
    Version: { Index: number }
  }
}

/** Replaces the labels of a service, as a plain client of the API does. */
async function replaceLabels(scene: Scene, name: string, Labels: object) {
  const { Spec, Version } = await inspect(scene, `/services/${name}`)
  return scene.api('POST', `/services/${name}/update?version=${Version.Index}`, { ...Spec, Labels })
}

const swarmLabels = { 'skep.allow': 'none', 'skep.notify': 'http://127.0.0.1:1/(hidden)' }

const swarmUpdate: Guard = {
  name: 'an update of the swarm keeps what it omits',
  nodes: 1,
  async prepare(scene) {
    await succeeds(scene.skep('label skep.allow=none skep.notify=http://127.0.0.1:1/KEY skep.disk.clean=off'))
    await succeeds(scene.docker('swarm update --autolock'))
  },
  attempts: {
    docker: (scene) => scene.docker('swarm join-token --rotate worker'),
    'docker-py': (scene) =>
      scene.python(
        `client.swarm.update(rotate_worker_token=True)\nclient.swarm.reload()\nclient.swarm.update(labels={'skep.disk.clean': ''})`,
      ),
    async api(scene) {
      const { Version } = await inspect(scene, '/swarm')
      return scene.api('POST', `/swarm/update?version=${Version.Index}`, { Labels: {} })
    },
    skep: (scene) => scene.skep('label --rm skep.disk.clean'),
  },
  async check(scene) {
    const { Spec } = await inspect(scene, '/swarm')
    const removes = /docker-py$|skep$/.test(scene.name)
    assert.deepEqual(Spec.Labels, { ...swarmLabels, ...(!removes && { 'skep.disk.clean': 'off' }) })
    assert.equal(Spec.EncryptionConfig?.AutoLockManagers, true)
  },
}

let nextPort = 15_432

async function deployDatabase(scene: Scene): Promise<void> {
  const db = { image: 'postgres', ports: [`127.0.0.1:${nextPort++}:5432`] }
  scene.write('password', 'old')
  scene.write('compose.yaml', {
    services: { db: { ...db, secrets: ['password'] }, web: { image: 'nginx' } },
    secrets: { password: { file: 'password' } },
  })
  await succeeds(scene.skep('deploy --detach'))
}

async function assertLimited(scene: Scene): Promise<void> {
  const { Spec } = await inspect(scene, `/services/${scene.name}_db`)
  assert.equal(Spec.Labels?.['skep.publish-addr'], '127.0.0.1')
}

const listObjects = (scene: Scene) =>
  Promise.all(
    ['service', 'network', 'secret'].map((kind) =>
      succeeds(scene.docker(`${kind} ls -q --filter label=com.docker.stack.namespace=${scene.name}`)),
    ),
  )

const stackDeploy: Guard = {
  name: 'docker stack deploy leaves a stack of skep deploy alone until it is handed over',
  prepare: deployDatabase,
  attempts: {
    async docker(scene) {
      const before = await listObjects(scene)
      scene.write('password', 'new')
      scene.write('other.yaml', {
        services: { cache: { image: 'redis', networks: ['back'], secrets: ['password'] } },
        networks: { back: {} },
        secrets: { password: { file: 'password' } },
      })
      const outcome = await scene.docker(`stack deploy --detach --prune -c other.yaml ${scene.name}`)
      assert.deepEqual(await listObjects(scene), before)
      return outcome
    },
    'docker-py': (scene) =>
      scene.python(
        `client.services.get('${scene.name}_db').update(labels={'com.docker.stack.namespace': '${scene.name}'})`,
      ),
    api: (scene) => replaceLabels(scene, `${scene.name}_db`, { 'com.docker.stack.namespace': scene.name }),
    skep: 'it is the owner of the stack',
  },
  refusal: /belongs to 'skep deploy'.* xargs -n1 docker service update -d --label-rm skep.container-name/,
  async check(scene) {
    await assertLimited(scene)
    if (!scene.name.endsWith('docker')) return
    const db = `${scene.name}_db`
    await succeeds(scene.docker(`service update -d --env-add A=1 ${db}`))
    await succeeds(scene.docker(`service rollback -d ${db}`))
    await succeeds(scene.docker(`service scale -d ${db}=2`))
    await succeeds(scene.python(`client.services.get('${db}').update(env=['A=2'])`))
    for (const id of (await succeeds(scene.docker(`stack services -q ${scene.name}`))).trim().split('\n'))
      await succeeds(scene.docker(`service update -d --label-rm skep.container-name ${id}`))

    const deploy = () => scene.docker(`stack deploy --detach -c compose.yaml ${scene.name}`)
    assert.match((await deploy()).text, /drops skep.publish-addr=127.0.0.1 .* Add it under deploy.labels/)
    await assertLimited(scene)
    await succeeds(scene.docker(`service update -d --label-rm skep.publish-addr ${db}`))
    await succeeds(deploy())
    await succeeds(scene.skep('deploy --detach'))
    await succeeds(scene.docker(`stack rm ${scene.name}`))
  },
}

const droppedLabel: Guard = {
  name: 'new labels from an SDK do not open a port',
  prepare: (scene) =>
    succeeds(
      scene.docker(
        `service create -d --name ${scene.name}_db -p 5432 -l skep.publish-addr=127.0.0.1 postgres`,
      ),
    ),
  attempts: {
    docker: 'it keeps the labels that the user does not name',
    'docker-py': (scene) => scene.python(`client.services.get('${scene.name}_db').update(labels={'a': 'b'})`),
    api: (scene) => replaceLabels(scene, `${scene.name}_db`, { a: 'b' }),
    skep: 'it sends all labels of the file',
  },
  refusal: /drops skep.publish-addr=127.0.0.1 .* its ports open at all addresses/,
  async check(scene) {
    await assertLimited(scene)
    await succeeds(replaceLabels(scene, `${scene.name}_db`, {}))
  },
}

const purge = (labels: object) => ({
  services: { purge: { image: 'busybox', deploy: { mode: 'replicated-job', labels } } },
})

const lostSchedule: Guard = {
  name: 'a job that loses its schedule stays unstarted',
  async prepare(scene) {
    await succeeds(scene.api('POST', `/skep/v1/stacks/${scene.name}`, purge({ 'skep.cron': '@yearly' })))
    scene.write('compose.yaml', purge({}))
  },
  attempts: {
    docker: (scene) => scene.docker(`service update --label-rm skep.cron ${scene.name}_purge`),
    'docker-py': (scene) =>
      // `Service.update` fails for every job, because it sends the default update config.
      scene.python(`job = client.services.get('${scene.name}_purge')
spec = job.attrs['Spec']
del spec['Labels']['skep.cron']
client.api.update_service(job.id, job.version, spec['TaskTemplate'], job.name, spec['Labels'], spec['Mode'])`),
    api: (scene) => scene.api('POST', `/skep/v1/stacks/${scene.name}`, purge({})),
    async skep(scene) {
      await succeeds(scene.skep('deploy'))
      return scene.skep('deploy')
    },
  },
  async check(scene) {
    const name = `${scene.name}_purge`
    assert.match(await succeeds(scene.api('GET', `/skep/v1/status?name=${name}`)), /its schedule was removed/)
    const listTasks = () => succeeds(scene.docker(`service ps -q ${name}`))
    assert.equal(await listTasks(), '')
    await succeeds(scene.docker(`service update -d --force ${name}`))
    await eventually('the forced run', async () => (await listTasks()) !== '')
  },
}

export const labelGuards: readonly Guard[] = [
  refusedLabel('a misspelt label is refused', 'skep.http.alow', /skep\.http\.allow/),
  refusedLabel('a label in capitals is refused', 'Skep.http.allow', /write skep\.http\.allow/),
  refusedLabel('a label after a space is refused', ' skep.http.allow', /write skep\.http\.allow/),
  swarmUpdate,
  stackDeploy,
  droppedLabel,
  lostSchedule,
]
