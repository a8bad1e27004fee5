import { describeRollback } from '../../../src/model/stacks/describe-rollback.js'
import { describeCause } from '../../../src/model/tasks/task-end.js'
import { rollBackStack } from '../actions/stacks.js'
import { serviceName, servicesByStack } from '../api/derived.js'
import { call } from '../api/http.js'
import { swarm } from '../api/live.js'
import type { Deployment } from '../api/types.js'
import { useLoaded } from '../api/use.js'
import { isViewer } from '../api/user.js'
import { isBookkeeping } from '../model/changes.js'
import { formatDuration } from '../model/format.js'
import { ObjectChanges } from './changes.js'
import { ActionButton, mayAct } from './dialog.js'
import { Ago, Await, First } from './layout.js'
import { MarkIcon, State } from './mark.js'

interface StackProps {
  readonly stack: string
}

const results = {
  running: ['busy', 'deploying'],
  converged: ['done', 'deployed'],
  failed: ['fail', 'failed'],
  superseded: ['off', 'replaced'],
  untracked: ['off', 'changed'],
} as const

function describeDeployment(deployment: Deployment): string {
  return deployment.message || (describeRollback(deployment) ?? `Deployment ${deployment.number}`)
}

function useHistory(stack: string) {
  const services = servicesByStack.value.get(stack) ?? []
  // Reload when the stack's problems change too, because a deployment can end without a change to any service.
  const { problems = [] } = swarm.value ?? {}
  const stackProblems = problems.filter((problem) =>
    services.some((service) => problem.services.includes(serviceName(service))),
  )
  const key = [...services.map(({ Version }) => Version.Index), ...stackProblems.map(({ id }) => id)].join()
  return useLoaded(key, () => call('GET /skep/v1/stacks/{id}/history', { id: stack }))
}

export function LatestDeployment({ stack }: StackProps) {
  const { data, error } = useHistory(stack)
  const [latest] = data?.deployments ?? []
  if (latest === undefined) return <span class="message error">{error}</span>
  const [mark, result] = results[latest.status]
  return (
    <>
      <MarkIcon mark={mark} title={result} />
      <span class="message">{describeDeployment(latest)}</span>
      <Ago time={latest.setAt} />
    </>
  )
}

/** Lists a stack's deployments, each on a line that opens to show its changes. */
export function Deployments({ stack }: StackProps) {
  return (
    <Await loaded={useHistory(stack)}>
      {({ deployments }) => (
        <First count={5} of={deployments}>
          {(shown) => (
            <ol class="card deployments">
              {shown.map((deployment) => (
                <li key={deployment.number}>
                  <details>
                    <Summary of={deployment} />
                    <Details stack={stack} of={deployment} history={deployments} />
                  </details>
                </li>
              ))}
            </ol>
          )}
        </First>
      )}
    </Await>
  )
}

interface EntryProps {
  readonly of: Deployment
  /** The newest first. */
  readonly history: readonly Deployment[]
}

function Summary({ of }: Pick<EntryProps, 'of'>) {
  const { number, setAt, startedAt, endedAt, author } = of
  const [mark, result] = results[of.status]
  return (
    <summary>
      <span class="quiet">#{number}</span>
      <State mark={mark}>{result}</State>
      <span class="message" title={of.message}>
        {describeDeployment(of)}
      </span>
      <span class="about">
        <span class="message">{author}</span>
        <Ago time={setAt} />
        <span>{endedAt && `took ${formatDuration(Date.parse(endedAt) - Date.parse(startedAt))}`}</span>
      </span>
    </summary>
  )
}

function Details({ stack, of, history }: StackProps & EntryProps) {
  const { number, current, cause, changes } = of
  const [latest = of] = history
  // If the history has dropped the deployment before this one, all services would wrongly appear as new.
  const lacksPredecessor = of === history.at(-1) && number > 1
  const known = lacksPredecessor ? [] : changes.filter((change) => !isBookkeeping(change.changes))
  return (
    <div>
      {cause && <p class="error">{describeCause(cause)}</p>}
      {known.length === 0 && <p class="quiet">There are no changes to show.</p>}
      <First count={6} of={known}>
        {(objects) => <ObjectChanges objects={objects} stack={stack} />}
      </First>
      {isViewer && <p class="quiet">Viewers do not see that a variable has a new value.</p>}
      {!current && mayAct && (
        <ActionButton action={rollBackStack(stack, latest, of)}>Roll back to this</ActionButton>
      )}
    </div>
  )
}
