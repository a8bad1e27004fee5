import { now, serviceName, services, stateOf, tasksByService } from '../api/derived.js'
import type { Service } from '../api/types.js'
import { usageOfService, useUsage } from '../api/usage.js'
import { swarm } from '../api/live.js'
import { cronSummary } from '../model/cron.js'
import { shortImage } from '../model/format.js'
import { slotsOf } from '../model/slots.js'
import { UsageWarnings } from '../parts/charts.js'
import { Dots } from '../parts/dots.js'
import { Filter, matchesFilter } from '../parts/filter.js'
import { ServiceMark } from '../parts/problems.js'
import { usageColumns } from '../parts/meter.js'
import { Sites } from '../parts/sites.js'
import { Table, type Column } from '../parts/table.js'

const stackLabel = 'com.docker.stack.namespace'
export const stackOf = ({ Spec }: Service): string => Spec.Labels?.[stackLabel] ?? ''

const columns: readonly Column<Service>[] = [
  {
    title: 'Service',
    cell: (service) => <a href={`/ui/services/${service.ID}`}>{nameInStack(service)}</a>,
  },
  {
    title: 'State',
    cell: ({ ID }) => {
      const state = stateOf.value.get(ID)
      return state === undefined ? '…' : <ServiceMark {...state} />
    },
  },
  {
    title: 'Tasks',
    cell: ({ ID, Spec }) => <Dots slots={slotsOf(tasksByService.value.get(ID) ?? [], Spec.Mode)} />,
  },
  ...usageColumns(({ ID }: Service) => usageOfService.value.get(ID), { isBrief: true }),
  { title: 'Image', cell: ({ Spec }) => shortImage(Spec.TaskTemplate?.ContainerSpec?.Image ?? '') },
  {
    title: 'Reason',
    kind: 'wide',
    cell: (service) => {
      const state = stateOf.value.get(service.ID)
      const problem = swarm.value?.problems.find(({ services }) => services.includes(serviceName(service)))
      const cron = state?.cron && cronSummary(state.cron, now.value)
      const reason = state?.reason || (problem?.text ?? cron)
      return <span title={reason}>{reason}</span>
    },
  },
]

/** Returns a service's name without its stack prefix: `shop_web` becomes `web`. */
function nameInStack(service: Service): string {
  const name = serviceName(service)
  const stack = stackOf(service)
  return stack !== '' && name.startsWith(`${stack}_`) ? name.slice(stack.length + 1) : name
}

export function ServicesPage() {
  useUsage()
  const found = services.value.filter((service) =>
    matchesFilter(
      serviceName(service),
      stackOf(service),
      stateOf.value.get(service.ID)?.state,
      service.Spec.TaskTemplate?.ContainerSpec?.Image,
    ),
  )
  const stacks = found.toSorted((a, b) => stackOf(a).localeCompare(stackOf(b), 'en'))
  return (
    <>
      <header>
        <h1>Services</h1>
        <Filter label="Filter by name, stack, state or image" />
      </header>
      <Table
        label="Services"
        columns={columns}
        rows={stacks}
        keyOf={({ ID }) => ID}
        headingOf={(service) => stackOf(service) || 'Without a stack'}
        empty={services.value.length === 0 ? 'There are no services.' : 'No service matches.'}
      />
      <Sites of={stacks.map(({ ID }) => stateOf.value.get(ID))} />
      <UsageWarnings />
    </>
  )
}
