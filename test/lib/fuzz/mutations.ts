/** Derives hostile inputs from valid ones. The same random numbers produce the same input. */

export type Random = () => number
/** Generates one input that is valid, or almost valid. */
export type Grammar = (random: Random) => Buffer

export const below = (random: Random, limit: number): number => Math.floor(random() * limit)
export const pick = <T>(random: Random, choices: readonly T[]): T =>
  choices[below(random, choices.length)] as T

export function randomBytes(random: Random, length: number): Buffer {
  return Buffer.from(Array.from({ length }, () => below(random, 256)))
}

const oddBytes = [
  '\0',
  '\xff\xff',
  '\r\n',
  '\r\n\r\n',
  '%',
  '%00',
  '/../',
  '\xc0\x0c',
  '-1',
  '9'.repeat(30),
  ' ',
  '"',
]

/** Changes bytes without knowing the protocol. */
export function mutateBytes(random: Random, input: Buffer): Buffer {
  const at = below(random, input.length)
  const [before, after] = [input.subarray(0, at), input.subarray(at)]
  const some = 1 + below(random, 8)
  const parts = pick(random, [
    () => [before, randomBytes(random, some), after.subarray(some)],
    () => [before, Buffer.from(pick(random, oddBytes), 'latin1'), after],
    () => [before, after.subarray(some)],
    () => [
      before,
      Buffer.alloc(
        pick(random, [300, 15_000, 60_000]),
        after.subarray(0, some).toString('latin1') || 'a',
        'latin1',
      ),
      after,
    ],
    () => [before],
    () => [randomBytes(random, below(random, 2000))],
  ])
  return Buffer.concat(parts())
}

/** The names that every object inherits, such as `constructor` and `__proto__`. */
export const inheritedNames = Object.getOwnPropertyNames(Object.prototype)

const oddValues: readonly unknown[] = [
  null,
  true,
  -1,
  0,
  0.5,
  65_536,
  2 ** 53,
  1e300,
  '',
  '\ud800',
  '\0',
  '__proto__',
  'constructor',
  'node.labels.constructor==x',
  '../..',
  '{{',
  'a'.repeat(20_000),
  `${'a-'.repeat(5000)}!`,
  [],
  [null],
  [[]],
  {},
  { length: 1e9 },
  { toString: 1 },
  JSON.parse('{"__proto__":{"a":1}}'),
]

/** Replaces one field of `value`, or copies it under an inherited name, at any depth. */
export function mutateJson(random: Random, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || random() < 0.1) return pick(random, oddValues)
  const entries = Object.entries(value)
  const chosen = below(random, entries.length)
  if (!Array.isArray(value) && random() < 0.1)
    return { ...value, [pick(random, inheritedNames)]: (entries[chosen]?.[1] ?? '') as unknown }
  const changed = entries.map(
    ([name, member], at) => [name, at === chosen ? mutateJson(random, member) : member] as const,
  )
  return Array.isArray(value) ? changed.map(([, member]) => member) : Object.fromEntries(changed)
}

export function manyLabels(count: number): string {
  return `{"Labels":{${Array.from({ length: count }, (_, n) => `"k${n}":""`).join(',')}}}`
}

/** JSON of about this size that is expensive to parse, by the name of its shape. */
export function costlyJson(bytes: number): Readonly<Record<string, string>> {
  return {
    'nested arrays': `${'['.repeat(bytes / 2)}${']'.repeat(bytes / 2)}`,
    'empty objects': `{"a":[${'{},'.repeat(bytes / 3)}0]}`,
    labels: manyLabels(bytes / 14),
    escapes: `{"a":"${'\\n'.repeat(bytes / 5)}"}`,
    spaces: `${' '.repeat(bytes)}{}`,
  }
}
