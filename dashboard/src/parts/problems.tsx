import type { ComponentChildren } from 'preact'
import { argv } from '../../../src/model/shell.js'
import { now, troubled } from '../api/derived.js'
import { call } from '../api/http.js'
import { refreshStatus, swarm } from '../api/live.js'
import type { Problem, ServiceState } from '../api/types.js'
import { ago } from '../model/format.js'
import { isSettled, markOfState } from '../model/marks.js'
import { Changes } from './changes.js'
import { Command } from './copy.js'
import { ask, mayAdminister, type Action } from './dialog.js'
import { State } from './mark.js'

/** Lists the swarm's problems that match, each with its ways out. The acknowledged ones come last. */
export function Problems({ matches = () => true }: { readonly matches?: (problem: Problem) => boolean }) {
  const { problems = [], acknowledged = [], services = [] } = swarm.value ?? {}
  const shown = [...problems, ...acknowledged].filter(matches)
  if (shown.length === 0) return null
  const stateOf = ({ kind, services: [name] }: Problem) =>
    kind === 'service' ? services.find(({ serviceName }) => serviceName === name) : undefined
  return (
    <ul class="troubles" aria-label="Problems">
      {shown.map((problem) => {
        const service = stateOf(problem)
        return (
          <Item key={problem.id} problem={problem}>
            {service === undefined || 'acknowledgedAt' in problem ? (
              <Head {...problem} />
            ) : (
              <Unsettled {...service} />
            )}
          </Item>
        )
      })}
    </ul>
  )
}

/** Shows a service's state. A service with a problem never looks settled. */
export function ServiceMark({ serviceName, state }: ServiceState) {
  if (isSettled(state) && troubled.value.has(serviceName)) return <State mark="fail">problem</State>
  return <State mark={markOfState[state]}>{state}</State>
}

function Item({ problem, children }: { readonly problem: Problem; readonly children: ComponentChildren }) {
  const { kind, advice, acknowledgedAt } = problem
  return (
    <li>
      {children}
      <div class="advice">
        {acknowledgedAt === undefined ? (
          advice.map(({ text, command }) => (
            <div key={text}>
              {text}
              {command !== undefined && <Command words={command} />}
            </div>
          ))
        ) : (
          <span class="quiet">Acknowledged {ago(acknowledgedAt, now.value)}</span>
        )}
        {mayAdminister && acknowledgedAt === undefined && kind !== 'no-leader' && (
          <button type="button" onClick={() => ask(acknowledge(problem))}>
            Acknowledge
          </button>
        )}
      </div>
    </li>
  )
}

function Head({ text, acknowledgedAt }: Problem) {
  return (
    <div class="head">
      {acknowledgedAt === undefined ? <State mark="fail">problem</State> : <State mark="off">accepted</State>}
      <span>{text}</span>
    </div>
  )
}

function Unsettled({
  serviceId,
  serviceName,
  state,
  reason,
  running,
  desired,
  lastChange: last,
}: ServiceState) {
  return (
    <>
      <div class="head">
        <State mark={markOfState[state]}>{state}</State>
        <a href={`/ui/services/${serviceId}`}>{serviceName}</a>
        <span class="quiet">
          {running} of {desired} running
        </span>
      </div>
      <p>{reason}</p>
      {last !== undefined && (
        <div class="last">
          <span class="quiet">
            {last.cause === 'create' ? 'Created' : 'Last change'} {ago(last.setAt, now.value)}
          </span>
          {last.changes !== null && <Changes changes={last.changes} most={1} />}
        </div>
      )}
    </>
  )
}

function acknowledge({ id, text }: Problem): Action {
  return {
    title: 'Acknowledge a problem',
    verb: 'Acknowledge',
    preview: () => ({ notes: [text, 'This repairs nothing. If the problem occurs again, it counts again.'] }),
    command: () => argv('skep status', { '--acknowledge': id }),
    run: async () => {
      await call('POST', `/skep/v1/problems/${id}/acknowledge`)
      refreshStatus(0)
    },
    done: 'The problem is acknowledged.',
  }
}
