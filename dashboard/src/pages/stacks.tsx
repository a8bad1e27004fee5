import { computed } from '@preact/signals'
import { byName, troubled } from '../api/derived.js'
import { swarm } from '../api/live.js'
import type { ServiceState } from '../api/types.js'
import { count } from '../model/format.js'
import { group } from '../model/group.js'
import { isSettled } from '../model/marks.js'
import { aimedText } from '../parts/copy.js'
import { Filter, matchesFilter } from '../parts/filter.js'
import { First, StackLink } from '../parts/layout.js'
import { ServiceMark } from '../parts/problems.js'

/** The states of each stack's services. The status lists the worst first. */
export const statesByStack = computed(() => group(swarm.value?.services ?? [], ({ stackName }) => stackName))

const needsAttention = ({ state, serviceName }: ServiceState) =>
  !isSettled(state) || troubled.value.has(serviceName)
const urlsOf = (states: readonly ServiceState[]) =>
  states.flatMap(({ sites = [] }) => sites.map(({ url }) => url))

/** A stack has the state of its worst service. */
export function StackMark({ states }: { readonly states: readonly ServiceState[] }) {
  const telling =
    states.find(needsAttention) ?? states.find(({ state }) => state === 'converged') ?? states[0]
  return telling === undefined ? null : <ServiceMark {...telling} />
}

export function StacksPage() {
  return (
    <>
      <header>
        <h1>Stacks</h1>
        <Filter label="Filter by name or address" />
      </header>
      <StackCards most={48} />
      <p class="quiet">
        To deploy a stack, run <code>{aimedText('skep deploy')}</code> in the folder of its Compose file.
      </p>
    </>
  )
}

/** Shows the stacks that need attention first. */
export function StackCards({ most }: { readonly most: number }) {
  const stacks = [...statesByStack.value]
    .map(([name, states]) => ({
      name,
      states,
      urls: urlsOf(states),
      faults: states.filter(needsAttention).length,
    }))
    .filter(({ name, urls }) => matchesFilter(name, ...urls))
    .sort((a, b) => b.faults - a.faults || byName(a.name, b.name))
  const card = ({ name, states, urls, faults }: (typeof stacks)[number]) => (
    <li key={name} class="card">
      <div class="head">
        <strong>
          <StackLink name={name} />
        </strong>
        <StackMark states={states} />
      </div>
      {states.length - faults} of {count(states.length, 'service')} converged
      <small>{urls.join(', ')}</small>
    </li>
  )
  return (
    <First count={most} of={stacks}>
      {(shown) => <ul class="cards">{shown.map(card)}</ul>}
    </First>
  )
}
