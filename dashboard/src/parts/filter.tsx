import { route, setQuery } from '../router.js'

/** A text field that filters a list. The text is kept in the URL, so that it can be shared. */
export function Filter({ label }: { readonly label: string }) {
  return (
    <input
      type="search"
      class="filter"
      aria-label={label}
      placeholder={`${label}  ( / )`}
      value={filterText()}
      onInput={({ currentTarget }) => setQuery('filter', currentTarget.value)}
    />
  )
}

const filterText = () => route.value.query.get('filter') ?? ''

/** Whether a row has every word of the filter. */
export function matchesFilter(...texts: readonly (string | undefined)[]): boolean {
  const text = texts.join(' ').toLowerCase()
  return filterText()
    .toLowerCase()
    .split(/\s+/)
    .every((word) => text.includes(word))
}

/** Returns the text for an empty list. It is `none` only if no filter can have hidden the rows. */
export const emptyText = (none: string): string =>
  filterText() === '' ? none : 'Nothing matches the filter.'

/** Returns the option of the `Choice` with this name, or '' for all. */
export const chosen = (name: string): string => route.value.query.get(name) ?? ''

interface ChoiceProps {
  readonly name: string
  readonly options: readonly string[]
  readonly textOf?: (option: string) => string
}

/** A menu that filters a list. Like the text, the option is kept in the URL. */
export function Choice({ name, options, textOf = String }: ChoiceProps) {
  const all = [...new Set([...options, chosen(name)])].filter(Boolean).sort()
  return (
    <select
      aria-label={`Only this ${name}`}
      value={chosen(name)}
      onChange={({ currentTarget }) => setQuery(name, currentTarget.value)}
    >
      <option value="">All {name}s</option>
      {all.map((option) => (
        <option key={option} value={option}>
          {textOf(option)}
        </option>
      ))}
    </select>
  )
}
