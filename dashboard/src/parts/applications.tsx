import { byName, services, stateOf, statesByStack, getStackName, troubled } from '../api/derived.js'
import { tables } from '../api/live.js'
import type { ServiceState } from '../api/types.js'
import { count, shortImage } from '../model/format.js'
import { isSettled } from '../model/marks.js'
import { aimedText } from './copy.js'
import { LatestDeployment } from './deployments.js'
import { Filter, matchesFilter } from './filter.js'
import { First, StackLink } from './layout.js'
import { State } from './mark.js'
import { ServiceMark } from './problems.js'
import { SiteLink } from './sites.js'

/** A stack, or a service that belongs to none. */
interface Application {
  readonly name: string
  readonly states: readonly ServiceState[]
  /** Only for a service. */
  readonly serviceId?: string
}

const firstCards = 12
const shownUrls = 2

const needsAttention = ({ state, serviceName }: ServiceState) =>
  !isSettled(state) || troubled.value.has(serviceName)
const countFaults = ({ states }: Application) => states.filter(needsAttention).length
const listUrls = ({ states }: Application) =>
  states.flatMap(({ sites = [] }) => sites.flatMap(({ url, redirectTo }) => (redirectTo ? [] : url)))

/** A stack has the state of its worst service. */
export function StackMark({ states }: { readonly states: readonly ServiceState[] }) {
  if (!states.some(needsAttention) && states.some(({ state }) => state === 'converged'))
    return <State mark="ok">running</State>
  const worst = states.find(needsAttention) ?? states[0]
  return worst === undefined ? null : <ServiceMark {...worst} />
}

/** Shows the applications that need attention first. */
export function Applications() {
  const all: readonly Application[] = [
    ...Array.from(statesByStack.value, ([name, states]) => ({ name, states })),
    ...services.value
      .filter(
        (service) =>
          getStackName(service) === undefined && service.Spec.Labels?.['skep.http.proxy'] === undefined,
      )
      .flatMap(({ ID }) => stateOf.value.get(ID) ?? [])
      .map((state) => ({ name: state.serviceName, states: [state], serviceId: state.serviceId })),
  ]
  const found = all
    .filter((application) => matchesFilter(application.name, ...listUrls(application)))
    .sort((a, b) => countFaults(b) - countFaults(a) || byName(a.name, b.name))
  return (
    <>
      <header>
        <h1>Applications</h1>
        {all.length > firstCards && <Filter label="Filter by name or address" />}
      </header>
      {all.length === 0 && (
        <div class="card empty">
          <strong>Nothing is deployed yet</strong>
          <p class="quiet">
            Run <code>{aimedText('skep deploy')}</code> in the directory of a Compose file.
          </p>
        </div>
      )}
      <First count={firstCards} of={found}>
        {(shown) => (
          <ul class="cards">
            {shown.map((application) => (
              <Card key={application.serviceId ?? application.name} {...application} />
            ))}
          </ul>
        )}
      </First>
    </>
  )
}

function Card(application: Application) {
  const { name, states, serviceId } = application
  const urls = listUrls(application)
  const own = states.flatMap((state) => tables.service.value.get(state.serviceId) ?? [])
  const ports = own
    .flatMap(({ Endpoint }) => Endpoint.Ports ?? [])
    .flatMap((port) => port.PublishedPort ?? [])
  return (
    <li class="card">
      <div class="head">
        <strong>
          {serviceId ? <a href={`/ui/services/${serviceId}`}>{name}</a> : <StackLink name={name} />}
        </strong>
        <StackMark states={states} />
      </div>
      <div class="addresses">
        {urls.slice(0, shownUrls).map((url) => (
          <SiteLink key={url} url={url} />
        ))}
        {urls.length > shownUrls && <small>and {count(urls.length - shownUrls, 'other')}</small>}
        {urls.length === 0 && (
          <span class="quiet">{ports.map((port) => `port ${port}`).join(', ') || 'No public address'}</span>
        )}
      </div>
      <div class="release">
        {serviceId ? (
          <span class="message">{shortImage(own[0]?.Spec.TaskTemplate?.ContainerSpec?.Image ?? '')}</span>
        ) : (
          <LatestDeployment stack={name} />
        )}
      </div>
    </li>
  )
}
