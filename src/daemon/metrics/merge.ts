/** Merges two pages in the Prometheus text format. If both contain the same metric, the first page wins. */
export function mergePages(first: string, second: string): string {
  const known = new Set(familiesOf(first).map(nameOf))
  const more = familiesOf(second).filter((family) => !known.has(nameOf(family)))
  return [first.trimEnd(), ...more].join('\n') + '\n'
}

/** Splits a page into metric families (help, type and samples). Each family starts with a `# HELP` line. */
function familiesOf(page: string): readonly string[] {
  return page
    .split(/^(?=# HELP )/m)
    .map((family) => family.trimEnd())
    .filter((family) => family !== '')
}

function nameOf(family: string): string | undefined {
  return family.split(' ', 3)[2]
}
