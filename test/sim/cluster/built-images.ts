import assert from 'node:assert/strict'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import type { Cluster } from './cluster.js'
import { pause } from './world.js'

const name = 'built'

/**
 * Updates a service to a built image while a machine loses power. Then every engine is pruned, and the service must
 * scale up with its previous image.
 */
export async function deployBuiltImages(cluster: Cluster, converge: () => Promise<void>): Promise<void> {
  const { world, machines } = cluster
  const specOf = (Image: string, Replicas: number): ServiceSpec => ({
    Name: name,
    Labels: { 'skep.image': 'local' },
    Mode: { Replicated: { Replicas } },
    TaskTemplate: { ContainerSpec: { Image } },
    // The power loss may kill a new task. By default that pauses the update, as in Docker.
    UpdateConfig: { Parallelism: 1, FailureAction: 'continue' },
  })
  const deploy = async (spec: ServiceSpec) => {
    const { control, view } = cluster.leader?.manager ?? assert.fail('no leader')
    const [{ id, version } = { id: '', version: 0 }] = view.services.by('name', name)
    await (id === ''
      ? control.createService({ spec })
      : control.updateService({ id, version, spec, registryAuthFrom: 'spec', rollback: 'none' }))
    return view.services.by('name', name)[0]?.spec.TaskTemplate?.ContainerSpec?.Image ?? ''
  }
  const build = async (tag: string) =>
    (await cluster.leader?.engine.images.pull(tag, { delayMs: 0 }))?.id ?? assert.fail('no leader')
  const runsOnly = async (id: string) => {
    await converge()
    const running = machines.flatMap(({ engine }) =>
      engine.usersOfImage(id).filter(({ state }) => state === 'running'),
    )
    const [service] = cluster.leader?.manager?.view.services.by('name', name) ?? []
    assert.equal(running.length, 2, `a built image does not run: ${JSON.stringify(service?.updateStatus)}`)
  }

  const first = await build('built:first')
  const pinned = await deploy(specOf('built:first', 2))
  await runsOnly(first)

  const second = await build('built:second')
  const latest = await deploy(specOf('built:second', 2))
  await pause(world, world.chance.below(world.chance.pick([30, 300])))
  const victim = world.chance.pick(machines)
  victim.losePower()
  await pause(world, world.chance.below(3000))
  await cluster.start(victim)
  await runsOnly(second)

  await deploy(specOf(latest, 0))
  await converge()
  for (const { engine } of machines) for (const id of [first, second]) engine.images.forget(id)
  await deploy(specOf(pinned, 2))
  await runsOnly(first)
  world.count('pruned built images')
}
