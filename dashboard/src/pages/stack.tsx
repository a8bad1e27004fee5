import { operate } from '../actions/lifecycle.js'
import { removeStack } from '../actions/stacks.js'
import { serviceName, servicesByStack, statesByStack } from '../api/derived.js'
import { swarm } from '../api/live.js'
import type { Problem, Service } from '../api/types.js'
import { useUsage } from '../api/usage.js'
import { logsHref } from '../model/log-search.js'
import { StackMark } from '../parts/applications.js'
import { CrashesSection } from '../parts/crashes.js'
import { UsageSection } from '../parts/history.js'
import { UsageWarnings } from '../parts/missing.js'
import { DataSection } from '../parts/data.js'
import { Deployments } from '../parts/deployments.js'
import { ActionButton, mayAct } from '../parts/dialog.js'
import { LogsButton } from '../parts/drawer.js'
import { DrillsSection } from '../parts/drills.js'
import { First, Section } from '../parts/layout.js'
import { Problems } from '../parts/problems.js'
import { SitesSection } from '../parts/sites.js'
import { Table } from '../parts/table.js'
import { navigate } from '../router.js'
import { serviceColumns } from './services.js'
import { useOperations } from '../api/operations.js'
import { timeline } from '../model/timeline.js'
import { StartAndStop } from '../parts/lifecycle.js'
import { Timeline } from '../parts/timeline.js'

interface StackProps {
  readonly name: string
  readonly services: readonly Service[]
}

export function StackPage({ id }: { readonly id: string }) {
  const services = servicesByStack.value.get(id)
  if (services === undefined) return <p>The stack {id} has no services. It may have been removed.</p>
  return <Details name={id} services={services} />
}

function Details({ name, services }: StackProps) {
  useUsage({ name })
  const states = statesByStack.value.get(name) ?? []
  const names = services.map(serviceName)
  const isOwn = (problem: Pick<Problem, 'services'>) => problem.services.some((one) => names.includes(one))
  const causes = swarm.value?.problems.filter(isOwn).map(({ blockedBy }) => blockedBy) ?? []
  const { data: operations = [] } = useOperations(name)
  return (
    <>
      <header>
        <h1>{name}</h1>
        <StackMark states={states} />
        <div class="buttons">
          <a href={logsHref({ stack: name })}>Search logs</a>
          <LogsButton stack={name} />
          {mayAct && (
            <>
              <StartAndStop kind="stack" name={name} states={states} />
              <ActionButton action={operate('restart', 'stack', name)}>Restart</ActionButton>
              <ActionButton look="danger" action={removeStack(name, () => navigate('/ui'))}>
                Remove
              </ActionButton>
            </>
          )}
        </div>
      </header>
      <Problems
        matches={(problem) => isOwn(problem) || (problem.nodeId !== undefined && causes.includes(problem.id))}
      />
      <SitesSection of={states} scope={name} />
      <Section title="Deployments">
        <Deployments stack={name} />
        <p>
          <a href={`/ui/audit?stack=${encodeURIComponent(name)}`}>Who changed what</a>
        </p>
      </Section>
      {operations.length > 0 && (
        <Section title="Stops and starts">
          <First count={5} of={timeline(operations)}>
            {(moments) => <Timeline moments={moments} empty="" />}
          </First>
        </Section>
      )}
      <Section title="Services">
        <Table label="Services" columns={serviceColumns} rows={services} keyOf={({ ID }) => ID} empty="" />
        <UsageWarnings />
      </Section>
      <CrashesSection name={name} />
      <UsageSection scope={{ stack: name }} />
      <DataSection of={names} stackName={name} />
      <DrillsSection matches={(stackName) => stackName === name} />
    </>
  )
}
