import type { TrafficResponse } from '../../../src/routes/schema/usage.js'
import type { ServiceState } from '../api/types.js'
import { usageOfService } from '../api/usage.js'
import type { Mark } from '../model/marks.js'
import { State } from './mark.js'
import { Table, type Column } from './table.js'

type Site = NonNullable<ServiceState['sites']>[number] &
  Pick<ServiceState, 'serviceId' | 'serviceName'> & { readonly traffic: TrafficResponse | undefined }

const marks: Readonly<Record<Site['certificate'], Mark>> = {
  off: 'off',
  ordering: 'busy',
  valid: 'ok',
  missing: 'fail',
  expired: 'fail',
}

const columns: readonly Column<Site>[] = [
  {
    title: 'URL',
    cell: ({ url }) =>
      url.includes('*') ? (
        url
      ) : (
        <a href={url} target="_blank" rel="noreferrer">
          {url}
        </a>
      ),
  },
  {
    title: 'Service',
    cell: ({ serviceId, serviceName }) => <a href={`/ui/services/${serviceId}`}>{serviceName}</a>,
  },
  {
    title: 'Tasks',
    kind: 'number',
    cell: ({ tasks, redirectTo }) => (redirectTo === undefined ? tasks : 'redirect'),
  },
  { title: 'Requests/min', kind: 'number', cell: ({ traffic }) => traffic?.requests },
  { title: 'Errors/min', kind: 'number', cell: ({ traffic }) => traffic?.errors },
  {
    title: 'Certificate',
    cell: ({ certificate, cause }) => (
      <State mark={certificate === 'valid' && cause !== undefined ? 'wait' : marks[certificate]}>
        {certificate}
      </State>
    ),
  },
  { title: 'Expires', cell: ({ expiresAt }) => expiresAt?.slice(0, 10) },
  { title: 'Reason', kind: 'wide', cell: ({ reason }) => <span title={reason}>{reason}</span> },
]

/** Lists the routes in the services' labels `skep.http`, with their certificates. Shows nothing if there are none. */
export function Sites({ of }: { readonly of: readonly (ServiceState | undefined)[] }) {
  const rows = of.flatMap(
    (state) =>
      state?.sites?.map((site, at) => ({
        ...state,
        reason: '',
        ...site,
        // The counts are of the whole service, so only its first route shows them.
        traffic: at === 0 ? usageOfService.value.get(state.serviceId)?.traffic : undefined,
      })) ?? [],
  )
  if (rows.length === 0) return null
  return (
    <section aria-labelledby="sites">
      <h2 id="sites">Sites</h2>
      <Table
        label="Sites"
        columns={columns}
        rows={rows}
        keyOf={({ serviceId, url }) => serviceId + url}
        empty=""
      />
    </section>
  )
}
