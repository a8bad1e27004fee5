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
