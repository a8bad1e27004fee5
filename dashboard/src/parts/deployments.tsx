import { causeSentence } from '../../../src/model/tasks/task-end.js'
import { rollBackStack } from '../actions/stacks.js'
import { serviceName, servicesByStack } from '../api/derived.js'
import { call } from '../api/http.js'
import { swarm } from '../api/live.js'
import type { Deployment } from '../api/types.js'
import { useLoaded } from '../api/use.js'
import { isViewer } from '../api/user.js'
import { isBookkeeping } from '../model/changes.js'
import { duration } from '../model/format.js'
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
} as const

/** Changes of single services get no verdict. */
const describeResult = ({ status }: Deployment) => (status ? results[status] : (['off', 'changed'] as const))
const formatTitle = ({ deployment, message, returnsTo }: Deployment) =>
  message || (returnsTo === undefined ? `Deployment ${deployment}` : `Rollback to #${returnsTo}`)

function useHistory(stack: string) {
  const services = servicesByStack.value.get(stack) ?? []
  // A verdict changes no service, but it changes the stack's problems.
  const { problems = [] } = swarm.value ?? {}
  const own = problems.filter((problem) =>
    services.some((service) => problem.services.includes(serviceName(service))),
  )
  const key = [...services.map(({ Version }) => Version.Index), ...own.map(({ id }) => id)].join()
  return useLoaded(key, () => call('GET /skep/v1/stacks/{id}/history', { id: stack }))
}

export function LatestDeployment({ stack }: StackProps) {
  const { data, error } = useHistory(stack)
  const latest = data?.deployments[0]
  if (latest === undefined) return <span class="message error">{error}</span>
  const [mark, result] = describeResult(latest)
  return (
    <>
      <MarkIcon mark={mark} title={result} />
      <span class="message">{formatTitle(latest)}</span>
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
                <li key={deployment.deployment}>
                  <details>
                    <Summary {...deployment} />
                    <Details stack={stack} of={deployment} isOldest={deployment === deployments.at(-1)} />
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

function Summary(of: Deployment) {
  const { deployment, setAt, startedAt, endedAt, author } = of
  const [mark, result] = describeResult(of)
  return (
    <summary>
      <span class="quiet">#{deployment}</span>
      <State mark={mark}>{result}</State>
      <span class="message" title={of.message}>
        {formatTitle(of)}
      </span>
      <span class="about">
        <span class="message">{author}</span>
        <Ago time={setAt} />
        <span>{startedAt && endedAt && `took ${duration(Date.parse(endedAt) - Date.parse(startedAt))}`}</span>
      </span>
    </summary>
  )
}

function Details({
  stack,
  of,
  isOldest,
}: StackProps & { readonly of: Deployment; readonly isOldest: boolean }) {
  const { deployment, current, cause, changes } = of
  // Once the deployment before it is forgotten, all services of the oldest one look new.
  const known = isOldest && deployment > 1 ? [] : changes.filter((change) => !isBookkeeping(change.changes))
  return (
    <div>
      {cause && <p class="error">{causeSentence(cause)}</p>}
      {known.length === 0 && <p class="quiet">There are no changes to show.</p>}
      <First count={6} of={known}>
        {(objects) => <ObjectChanges objects={objects} stack={stack} />}
      </First>
      {isViewer && <p class="quiet">Viewers do not see that a variable has a new value.</p>}
      {!current && mayAct && <ActionButton action={rollBackStack(stack, of)}>Roll back to this</ActionButton>}
    </div>
  )
}
