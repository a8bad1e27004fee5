import assert from 'node:assert/strict'
import { eventually } from '../../lib/eventually.js'
import { succeeds, type Guard, type Scene } from './guard.js'

const pgdata = '/var/lib/postgresql/data'
const update_config = { monitor: '1ms' }

/** Returns the attempts of the clients that deploy a Compose model. Its only service is `db`. */
function deployWith(describe: (scene: Scene) => object): Omit<Guard['attempts'], 'docker-py'> {
  const write = (scene: Scene) => {
    const model = { services: { db: describe(scene) } }
    scene.write('compose.yaml', model)
    return model
  }
  return {
    docker: (scene) => {
      write(scene)
      return scene.docker(`stack deploy --detach --resolve-image never -c compose.yaml ${scene.name}`)
    },
    api: (scene) => scene.api('POST', `/skep/v1/stacks/${scene.name}`, write(scene)),
    skep: (scene) => {
      write(scene)
      return scene.skep('deploy --detach')
    },
  }
}

/** Waits until the tasks that are meant to run, each as `DESIRED STATE: ERROR`, match a pattern. */
function untilTasks(scene: Scene, pattern: RegExp): Promise<unknown> {
  const format = ['--no-trunc', '--format', '{{.DesiredState}} {{.CurrentState}}: {{.Error}}']
  return eventually(`tasks like ${pattern}`, async () => {
    const text = await succeeds(scene.docker(['service', 'ps', ...format, `${scene.name}_db`]))
    const live = text.split('\n').filter((line) => /^(Running|Ready) /.test(line))
    assert.match(live.toSorted().join('\n'), pattern)
    return true
  })
}

async function listVolumes(scene: Scene): Promise<string> {
  const id = await succeeds(scene.docker(`ps -q -f name=${scene.name}_db`))
  return succeeds(scene.docker(['inspect', '-f', '{{range .Mounts}}{{.Name}}{{end}}', id.trim()]))
}

const volumesBefore = new WeakMap<Scene, string>()

export const dataGuards: readonly Guard[] = [
  {
    name: 'a database on a bind mount waits for its node',
    nodes: 2,
    prepare: (scene) => succeeds(scene.docker('node update --availability pause node-2')),
    attempts: {
      ...deployWith(() => ({ image: 'postgres', volumes: [`/srv/db:${pgdata}`], deploy: { update_config } })),
      'docker-py': (scene) =>
        scene.python(
          `client.services.create('postgres', name='${scene.name}_db', mounts=['/srv/db:${pgdata}'])`,
        ),
    },
    async check(scene) {
      await untilTasks(scene, /^Running Running/)
      await succeeds(scene.docker('node update --availability active node-2'))
      await succeeds(scene.docker('node update --availability drain node-1'))
      await untilTasks(scene, /^\w+ Pending .*path \/srv\/db is on node-1, which is drained.*$/)
    },
  },
  {
    name: 'the second server of a database waits',
    attempts: {
      ...deployWith(({ name }) => ({
        image: 'postgres',
        volumes: [{ type: 'bind', source: `/srv/${name}`, target: pgdata }],
        deploy: { replicas: 2, update_config },
      })),
      'docker-py': (scene) =>
        scene.python(
          `client.services.create('postgres', name='${scene.name}_db', mounts=['${scene.name}:${pgdata}'])
client.services.get('${scene.name}_db').scale(2)`,
        ),
    },
    check: (scene) =>
      untilTasks(scene, /^Running Pending .*only one server may use.*\nRunning Running[^\n]*$/),
  },
  {
    name: 'an update carries an anonymous volume over',
    async prepare(scene) {
      const flags = '--no-resolve-image --update-monitor 1ms --mount target=/data'
      await succeeds(scene.docker(`service create -q ${flags} --name ${scene.name}_db redis`))
      volumesBefore.set(scene, await listVolumes(scene))
    },
    attempts: {
      docker: (scene) => scene.docker(`service update -d --env-add A=1 ${scene.name}_db`),
      'docker-py': (scene) => scene.python(`client.services.get('${scene.name}_db').update(env=['A=1'])`),
      api: 'a deployment gives such volumes a name',
      skep: 'a deployment gives such volumes a name',
    },
    async check(scene) {
      const inspect = ['service', 'inspect', '-f', '{{.UpdateStatus.State}}', `${scene.name}_db`]
      await eventually('the update', async () => (await scene.docker(inspect)).text === 'completed\n')
      assert.match(await listVolumes(scene), /^\w{64}\n$/)
      assert.equal(await listVolumes(scene), volumesBefore.get(scene))
    },
  },
]
