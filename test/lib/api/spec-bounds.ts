// The bound of every field that a deployer can send in a spec. The fields come from the API's schemas.
import assert from 'node:assert/strict'
import {
  ConfigSpecSchema,
  NetworkSpecSchema,
  SecretSpecSchema,
  ServiceSpecSchema,
} from '../../../src/model/spec/index.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { shopService } from '../attacks/escapes.js'

interface Schema {
  readonly type?: string
  readonly properties?: Readonly<Record<string, Schema>>
  readonly items?: Schema
}

/** The range of a number, or the greatest length of a text, list or map. `never` also covers all that is below. */
export type Bound = readonly [least: number, most: number] | number | 'never'

const long = 65_536

/** By the end of a path. The first match counts. `[]` is an item of a list, and `{}` a value of a map. */
const stated: readonly (readonly [RegExp, Bound])[] = [
  [/\.(PluginSpec|NetworkAttachmentSpec|GenericResources|DriverOpts|CredentialSpec)$/, 'never'],
  [/\.(BindOptions|ImageOptions|DriverConfig\.Options|IPAM\.(Options|Config)|Templating\.Options)$/, 'never'],
  [/^(secret|config)\.Driver$/, 'never'],
  [/\.(Command|Args|Env|Ports)$/, 1000],
  [/\.(Command|Args|Env|Test)\[\]$/, long],
  [/(^service|ContainerSpec)\.Labels$/, 200],
  [/(^service|ContainerSpec)\.Labels\{\}$/, long],
  [/\.Data$/, 2 ** 21],
  [/\.Preferences$/, 10],
  [/\.(Networks|Constraints)$/, 20],
]
const anyNumber: Bound = [0, Number.MAX_SAFE_INTEGER]
const defaults: Readonly<Record<string, Bound>> = {
  string: 1024,
  array: 100,
  map: 100,
  integer: anyNumber,
  number: anyNumber,
}

/** The members that the items of a list need, so that the deployer of `shop` may send them. */
const plainItems: Readonly<Record<string, object>> = {
  Mounts: { Type: 'volume' },
  Networks: { Target: 'shop_net' },
}

export interface SpecField {
  readonly kind: 'service' | 'network' | 'secret' | 'config'
  /** Such as `service.TaskTemplate.ContainerSpec.Env[]`. */
  readonly path: string
  readonly bound: Bound | undefined
  /** Returns a spec of the stack `shop` in which the field has this length or value. */
  readonly specWith: (size: number) => object
}

type Place = (value: unknown) => object

function fieldsOf(kind: SpecField['kind'], path: string, schema: Schema, place: Place): readonly SpecField[] {
  const { properties, items } = schema
  const type = schema.type === 'object' && properties === undefined ? 'map' : (schema.type ?? '')
  const bound = stated.find(([end]) => end.test(path))?.[1] ?? defaults[type]
  const name = path.split('.').at(-1) ?? ''
  const below = (step: string, inner: Schema, wrap: (value: unknown) => unknown) =>
    fieldsOf(kind, path + step, inner, (value) => place(wrap(value)))
  const field = { kind, path, bound, specWith: (size: number) => place(valueOf(schema, size, name)) }
  if (bound === 'never') return [field]
  if (properties !== undefined)
    return Object.entries(properties).flatMap(([key, inner]) =>
      below(`.${key}`, inner, (value) => ({ [key]: value })),
    )
  if (items !== undefined) return [field, ...below('[]', items, (value) => [merged(plainItems[name], value)])]
  if (type === 'map') return [field, ...below('{}', { type: 'string' }, (value) => ({ key: value }))]
  return type === 'boolean' ? [] : [field]
}

function valueOf({ type, items, properties }: Schema, size: number, name: string): unknown {
  const times = <T>(one: (at: number) => T) => Array.from({ length: size }, (_, at) => one(at))
  if (type === 'string') return 'shop_'.padEnd(size, 'a')
  if (items !== undefined)
    return times(() => (items.properties === undefined ? valueOf(items, 1, '') : (plainItems[name] ?? {})))
  if (type === 'object')
    return Object.fromEntries(times((at) => [Object.keys(properties ?? {})[at] ?? `key${at}`, 'a']))
  assert.ok(type === 'integer' || type === 'number', `${name} has the type ${type}`)
  return size
}

/** Lays `top` over `base`. The label of the stack stays, in the place of another if the labels are many. */
export function merged(base: unknown, top: unknown): unknown {
  const isObject = (value: unknown) => typeof value === 'object' && value !== null && !Array.isArray(value)
  if (!isObject(base) || !isObject(top)) return top
  const result = new Map(Object.entries(base as object))
  for (const [key, value] of Object.entries(top as object)) result.set(key, merged(result.get(key), value))
  if (result.has(stackLabel)) result.delete('key0')
  return Object.fromEntries(result)
}

const plain = { Name: 'shop_new', Labels: { [stackLabel]: 'shop' } }
const kinds = [
  ['service', ServiceSpecSchema, shopService('shop_new')],
  ['network', NetworkSpecSchema, plain],
  ['secret', SecretSpecSchema, { ...plain, Data: 'YQ==' }],
  ['config', ConfigSpecSchema, { ...plain, Data: 'YQ==' }],
] as const

/** Every field except flags. The stack needs a network `shop_net`. */
export const specFields: readonly SpecField[] = kinds.flatMap(([kind, schema, base]) =>
  fieldsOf(kind, kind, schema as Schema, (value) => merged(base, value) as object),
)
