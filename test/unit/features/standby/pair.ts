import { standbyOnManager } from '../../../../src/features/standby/manager/index.js'
import { writeRoles } from '../../../../src/features/standby/manager/pairs.js'
import { ensureCopy } from '../../../../src/manager/data/copies.js'
import type { StandbyPair, Task } from '../../../../src/model/objects.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import type { Patch } from '../../../../src/store/action.js'
import { aTask, newObject } from '../../../lib/fakes/builders.js'
import { aSpec, Fixture } from '../../manager/control/fixture.js'

export const Labels = { 'skep.standby': 'postgres' }
const Mounts = [{ Type: 'volume', Source: 'data', Target: '/var/lib/postgresql' }]
export const aDatabase = (more: ServiceSpec = {}, container: object = {}, task: object = {}) =>
  aSpec(
    { Name: 'db', Labels, ...more },
    { Image: 'postgres:18', Mounts, ...container },
    { Networks: [{ Target: 'net' }], ...task },
  )

export function aReplica(serviceId: string, slot: number, fields: Partial<Task> = {}): Task {
  const status = { state: TaskState.Running, timestampMs: 0, message: '' }
  const serviceAnnotations = { name: 'db', labels: Labels }
  return aTask({
    id: `task${slot}`,
    serviceId,
    slot,
    nodeId: `node${slot}`,
    status,
    serviceAnnotations,
    ...fields,
  })
}

export async function createSwarm(nodes = 2): Promise<Fixture> {
  const fixture = new Fixture({ parts: [standbyOnManager] })
  for (let number = 1; number <= nodes; number++) await fixture.addNode(`node${number}`)
  await fixture.control.createNetwork({ spec: { Name: 'net', Driver: 'overlay' } })
  return fixture
}

/** Returns a database whose second replica has taken over. */
export async function createPair() {
  const fixture = await createSwarm()
  const service = await fixture.addService(aDatabase())
  await fixture.write((tx) => {
    for (const slot of [1, 2]) {
      const { id } = ensureCopy(tx, { type: 'volume', source: 'data' }, `node${slot}`)
      tx.update('localVolumes', id, { users: [`db.${slot}`] })
      tx.create('tasks', newObject(aReplica(service.id, slot, { spec: service.spec.TaskTemplate ?? {} })))
    }
  })
  /** Changes the pair as the feature's loop would. */
  const change = (patch: Patch<StandbyPair>) =>
    fixture.write((tx) => writeRoles(tx, tx.update('standbyPairs', 'db', patch), () => undefined))
  await change({ generation: 2, primarySlot: 2, sync: 'on', proof: 'fresh' })
  const { view } = fixture.store
  const listCopies = () =>
    view.localVolumes.list().map(({ nodeId, users, state }) => `${nodeId} ${state?.kind ?? users[0]}`)
  return { fixture, service, view, listCopies, change }
}
