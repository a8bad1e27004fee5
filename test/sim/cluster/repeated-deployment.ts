import assert from 'node:assert/strict'
import type { Control } from '../../../src/manager/control/interface.js'
import type { Manager } from '../../../src/manager/manager.js'
import { listDeployments } from '../../../src/manager/policy/deployments.js'
import { getStackName } from '../../../src/model/stacks/stack.js'
import { isDesired } from '../../../src/model/tasks/task-predicates.js'
import type { Cluster } from './cluster.js'
import { pause } from './world.js'

/** The invariant "a repeated deployment changes nothing". */

export type Deployment = Parameters<Control['deployStack']>[0]

/** Long enough for the orchestrator to act on a deployment. */
const reactionMs = 3000

/** Deploys a stack, and plans it again at once, while its rollouts and any faults are still in progress. */
export async function deployAndPlanAgain({ control }: Manager, deployment: Deployment): Promise<void> {
  const first = await control.deployStack(deployment)
  // Pruning comes last, so the second plan may still list it.
  const deferred = first.changes.flatMap(({ name, isDeferred }) => (isDeferred ? name : []))
  const { changes } = await control.deployStack({ ...deployment, dryRun: true })
  const changed = changes.filter(
    ({ kind, name, action }) =>
      kind === 'service' && action !== (deferred.includes(name) ? 'remove' : 'keep'),
  )
  assert.deepEqual(
    changed.map(({ name }) => name),
    [],
    `a repeated deployment of ${deployment.name} would change services`,
  )
}

/** Repeats the deployment of a stack that is at rest, and compares its specs and tasks. It does not trust the plan. */
export async function checkRepetition(cluster: Cluster, deployment: Deployment): Promise<void> {
  const { name } = deployment
  const getView = () => cluster.leader?.manager?.view ?? assert.fail('a swarm at rest has no leader')
  const snapshot = () => {
    const view = getView()
    return view.services
      .list()
      .filter((service) => getStackName(service) === name)
      .map(({ id, spec, specVersion, cron }) => {
        // A cron job gets new tasks from its schedule.
        const tasks = cron === undefined ? view.tasks.by('service', id).filter(isDesired) : []
        return { spec, specVersion, tasks: tasks.map((task) => task.id) }
      })
  }
  // A failed deployment leaves its obsolete services running, also after a repair. Its repetition must remove them.
  const attempt = listDeployments(getView(), name).at(-1)?.attempt
  const obsolete = attempt?.state === 'failed' ? attempt.pruned.map((object) => object.name) : []
  const expected = snapshot().filter(({ spec }) => !obsolete.includes(spec.Name))
  assert.ok(await cluster.call(`deploy ${name} again`, ({ control }) => control.deployStack(deployment)))
  await pause(cluster.world, reactionMs)
  assert.deepEqual(snapshot(), expected, `a repeated deployment of ${name} has changed specs or tasks`)
  cluster.world.count('repeated deployments')
}
