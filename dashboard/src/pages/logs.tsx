import { useState } from 'preact/hooks'
import { maxSearchTextLength } from '../../../src/model/logs/search.js'
import { isOneHost, nodeName, serviceName, services } from '../api/derived.js'
import { tables } from '../api/live.js'
import {
  fromLocalInput,
  logsHref,
  parseLogSearch,
  toLocalInput,
  type LogSearch,
} from '../model/log-search.js'
import { StackLink } from '../parts/layout.js'
import { LogDownload } from '../parts/log-download.js'
import { LogResults } from '../parts/log-results.js'
import { navigate, route } from '../router.js'

export function LogsPage() {
  const search = parseLogSearch(route.value.query)
  // Counts the submissions, so that the same search can run again.
  const [run, setRun] = useState(0)
  if (search.stack === undefined && search.service === undefined)
    return <p>To search logs, open a stack or a service, and press “Search logs”.</p>
  const href = logsHref(search)
  const submit = (next: LogSearch) => (logsHref(next) === href ? setRun(run + 1) : navigate(logsHref(next)))
  return (
    <>
      <header>
        <h1>
          Logs of <Subject {...search} />
        </h1>
        <LogDownload key={href} search={search} />
      </header>
      <SearchForm key={href} search={search} onSubmit={submit} />
      {search.task !== undefined && (
        <p>
          Only one container is searched. <a href={logsHref({ ...search, task: undefined })}>Search all</a>
        </p>
      )}
      <LogResults key={`${href} ${run}`} search={search} />
    </>
  )
}

function Subject({ stack, service: wanted }: LogSearch) {
  if (stack !== undefined) return <StackLink name={stack} />
  const service = services.value.find((each) => [each.ID, serviceName(each)].includes(wanted ?? ''))
  return service === undefined ? (
    <>{wanted}</>
  ) : (
    <a href={`/ui/services/${service.ID}`}>{serviceName(service)}</a>
  )
}

interface FormProps {
  readonly search: LogSearch
  readonly onSubmit: (search: LogSearch) => void
}

function SearchForm({ search, onSubmit }: FormProps) {
  const [draft, setDraft] = useState(search)
  const timeInput = (label: string, name: 'since' | 'until') => (
    <label>
      {label}
      <input
        type="datetime-local"
        step={1}
        min="1971-01-01T00:00"
        max="2200-01-01T00:00"
        defaultValue={toLocalInput(name, search[name])}
        // A new period replaces the moment that a link has chosen.
        onChange={({ currentTarget }) =>
          setDraft({ ...draft, [name]: fromLocalInput(name, currentTarget.value), at: undefined })
        }
      />
    </label>
  )
  return (
    <form
      class="log-search"
      role="search"
      onSubmit={(event) => {
        event.preventDefault()
        onSubmit(draft)
      }}
    >
      <label class="wide">
        Text
        <input
          type="search"
          class="filter"
          maxLength={maxSearchTextLength}
          value={draft.text ?? ''}
          onInput={({ currentTarget }) => setDraft({ ...draft, text: currentTarget.value })}
        />
      </label>
      {timeInput('From', 'since')}
      {timeInput('To', 'until')}
      {!isOneHost.value && (
        <label>
          Node
          <select
            value={draft.node ?? ''}
            onChange={({ currentTarget }) => setDraft({ ...draft, node: currentTarget.value })}
          >
            <option value="">All nodes</option>
            {[...tables.node.value.keys()]
              .sort((a, b) => nodeName(a).localeCompare(nodeName(b)))
              .map((id) => (
                <option key={id} value={id}>
                  {nodeName(id)}
                </option>
              ))}
          </select>
        </label>
      )}
      <button type="submit" class="primary">
        Search
      </button>
    </form>
  )
}
