/**
 * Parses nftables text into chains, sets and maps, compares two versions of a table, and builds the `nft` script that
 * turns one into the other.
 */

/**
 * The objects of an nftables table, as a map from header (`chain sk_svc-web`) to full text. Both Skep's generated rules
 * and the output of `nft list` parse to this form, but `nft` may spell the same rule differently.
 */
export type Objects = ReadonlyMap<string, string>

/** The family and name of one of Skep's nftables tables. */
export type NftTable = 'inet skep' | 'ip skep'
export const mainTable: NftTable = 'inet skep'

/**
 * Splits nftables text into objects.
 * @param body sets, maps and chains, or a whole table as `nft list table` prints it.
 */
export function parseNftObjects(body: string): Objects {
  const objects = new Map<string, string>()
  let header: string | undefined
  let lines: string[] = []
  let depth = 0
  for (const line of body.split('\n').map((line) => line.trim())) {
    if (line === '' || line.startsWith('table ')) continue
    if (header === undefined) {
      // Skips the table's closing brace.
      if (line === '}') continue
      header = line.replace(/\s*\{.*$/, '')
      lines = []
    }
    lines.push(line)
    depth += line.split('{').length - line.split('}').length
    if (depth > 0) continue
    objects.set(header, `${lines.join('\n')}\n`)
    header = undefined
  }
  return objects
}

/** Splits generated nftables text into sets, maps and chains. Reparses only those that changed since the last call. */
export class PlanParser {
  #known: ReadonlyMap<string, Objects> = new Map()

  /** @param body text from `plan/nft.ts`. Parsing relies on each object ending with a line that has only `}`. */
  parse(body: string): Objects {
    const known = new Map<string, Objects>()
    const objects = new Map<string, string>()
    for (const piece of body.split('\n}\n')) {
      const parsed = this.#known.get(piece) ?? parseNftObjects(`${piece}\n}\n`)
      known.set(piece, parsed)
      for (const [header, text] of parsed) objects.set(header, text)
    }
    this.#known = known
    return objects
  }
}

/** Returns a script that replaces the whole table in one transaction. Existing connections are not affected. */
export function buildReplaceScript(desired: Objects, table = mainTable): string {
  return `${buildRemoveScript(table)}${buildTableScript(desired, table)}`
}

export const buildTableScript = (objects: Objects, table: NftTable): string =>
  `table ${table} {\n${[...objects.values()].join('')}}\n`

export const buildRemoveScript = (table: NftTable): string => `table ${table}\ndelete table ${table}\n`

/**
 * Returns a script that changes only the objects that differ, in one transaction. Reloading a whole table with a
 * thousand services takes 0.2 s.
 * @returns an empty string if nothing differs; undefined if an update is impossible, for example because a set's type
 * changed.
 */
export function buildUpdateScript(before: Objects, desired: Objects, table = mainTable): string | undefined {
  const gone = [...before.keys()].filter((header) => !desired.has(header))
  const changed = [...desired].filter(([header, text]) => before.has(header) && before.get(header) !== text)
  const added = [...desired].filter(([header]) => !before.has(header))
  if (gone.length + changed.length + added.length === 0) return ''
  const isEmptied = (header: string) => /^(chain|set|map) /.test(header)
  if (
    changed.some(
      ([header, text]) => !isEmptied(header) || declaration(before.get(header) ?? '') !== declaration(text),
    )
  ) {
    return undefined
  }
  const address = (header: string) => header.replace(/\S+$/, `${table} $&`)
  const edits = changed.map(([header, text]) => buildEdit(address(header), before.get(header) ?? '', text))
  const declared = [...added.map(([, text]) => text), ...edits.map(({ declared = '' }) => declared)].join('')
  return [
    ...gone.filter(isEmptied).map((header) => `flush ${address(header)}\n`),
    ...edits.map(({ first = '' }) => first),
    declared === '' ? '' : `table ${table} {\n${declared}}\n`,
    ...edits.map(({ last = '' }) => last),
    ...deletionOrder(gone).map((header) => `delete ${address(header)}\n`),
  ].join('')
}

/** The `nft` commands that update one object. They go before, inside and after the script's `table { … }` block. */
interface Edit {
  readonly first?: string
  readonly declared?: string
  readonly last?: string
}

/**
 * Returns the `nft` commands that update one chain, set or map. Prefers pure additions, because deleting something or
 * redeclaring a chain blocks `nft` for 10 ms or more while the kernel waits for in-flight packets.
 * @param address the object's full name, such as `set inet skep sk_self`.
 */
function buildEdit(address: string, before: string, desired: string): Edit {
  if (address.startsWith('chain ')) {
    const kept = before.slice(0, -'}\n'.length)
    if (!desired.startsWith(kept)) return { first: `flush ${address}\n`, declared: desired }
    const rules = desired.slice(kept.length, -'}\n'.length)
    return { last: rules.replace(/^(?=.)/gm, `add ${address.replace('chain', 'rule')} `) }
  }
  const old = parseElements(before)
  const next = parseElements(desired)
  const command = (verb: string, elements: readonly string[]) =>
    elements.length === 0 ? '' : `${verb} ${address.replace(/^\S+/, 'element')} { ${elements.join(', ')} }\n`
  const keys = [...old].filter((element) => !next.has(element)).map((element) => element.replace(/ : .*/, ''))
  return {
    first: command('delete', keys),
    last: command(
      'add',
      [...next].filter((element) => !old.has(element)),
    ),
  }
}

const elementsPattern = /^elements = \{ ([^}]*) \}$/m
const parseElements = (text: string): ReadonlySet<string> =>
  new Set(elementsPattern.exec(text)?.[1]?.split(/,\s/))

/** Normalizes a listing by removing what varies between namespaces: the order of elements and the default timeouts. */
export function normalizeListing(listed: Objects): Objects {
  return new Map(
    [...listed].map(([header, text]) => {
      if (header.startsWith('ct timeout ')) return [header, header]
      return [header, text.replace(elementsPattern, () => [...parseElements(text)].sort().join('\n'))]
    }),
  )
}

/** Puts chains first, because a set or map cannot be deleted while a rule refers to it. */
const deletionOrder = (headers: readonly string[]) =>
  headers.toSorted((a, b) => Number(b.startsWith('chain ')) - Number(a.startsWith('chain ')))

/** Returns the lines that cannot change while the object exists, such as a set's type or a chain's hook. */
const declaration = (text: string) =>
  text
    .split('\n')
    .filter((line) => /^(type|typeof|flags|size|timeout) /.test(line))
    .join('\n')

/** Returns one line per difference, such as `missing nftables chain sk_svc-web: …`. */
export function listObjectDifferences(
  actual: Objects,
  desired: Objects,
  table = mainTable,
): readonly string[] {
  if (actual.size === 0 && desired.size > 0) return [`missing nftables table ${table}`]
  return [...new Set([...desired.keys(), ...actual.keys()])].flatMap((header) => {
    const is = actual.get(header)
    const should = desired.get(header)
    if (is === should) return []
    if (is === undefined) return [`missing nftables ${header}`]
    if (should === undefined) return [`foreign nftables ${header}`]
    const isLines = new Set(is.split('\n'))
    const shouldLines = new Set(should.split('\n'))
    const lines = [
      ...[...shouldLines]
        .filter((line) => !isLines.has(line))
        .map((line) => `missing nftables ${header}: ${line}`),
      ...[...isLines]
        .filter((line) => !shouldLines.has(line))
        .map((line) => `foreign nftables ${header}: ${line}`),
    ]
    return lines.length > 0 ? lines : [`changed nftables ${header}: another order`]
  })
}
