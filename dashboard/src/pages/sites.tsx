import { swarm } from '../api/live.js'
import { Filter, matchesFilter } from '../parts/filter.js'
import { Loading } from '../parts/layout.js'
import { Sites } from '../parts/sites.js'

export function SitesPage() {
  const services = swarm.value?.services.filter(({ sites }) => sites !== undefined) ?? []
  const matching = services.filter(({ serviceName, sites = [] }) =>
    matchesFilter(serviceName, ...sites.map(({ url }) => url)),
  )
  return (
    <>
      <header>
        <h1>Sites</h1>
        <Filter label="Filter by address or service" />
      </header>
      <Sites of={matching} />
      {services.length > 0 && matching.length === 0 && <p class="quiet">No site matches.</p>}
      {swarm.value === undefined && <Loading />}
      {swarm.value !== undefined && services.length === 0 && (
        <p class="quiet">
          There are no sites. To publish one with HTTPS, give a service a label such as{' '}
          <code>skep.http=shop.example.org:80</code>.
        </p>
      )}
    </>
  )
}
