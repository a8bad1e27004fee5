/**
 * One page of two, in Prometheus' text format. Where both have a metric of the same name, that of the first page counts.
 */
export function mergePages(first: string, second: string): string {
  const known = new Set(familiesOf(first).map(nameOf))
  const more = familiesOf(second).filter((family) => !known.has(nameOf(family)))
  return [first.trimEnd(), ...more].join('\n') + '\n'
}

/** A metric with its help, type and samples. Every metric begins with its help. */
function familiesOf(page: string): readonly string[] {
  return page
    .split(/^(?=# HELP )/m)
    .map((family) => family.trimEnd())
    .filter((family) => family !== '')
}

function nameOf(family: string): string | undefined {
  return family.split(' ', 3)[2]
}
