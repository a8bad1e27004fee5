import { grantsOfKind, isNamedAfter, type GrantKind } from '../../model/access.js'
import { stackOf } from '../../model/stack.js'
import type { View } from '../../store/store.js'

/** The building blocks of the rules for a deployer's specs. */

export type NamedKind = 'network' | 'secret' | 'config'

/** The stack whose spec is being checked. */
export interface StackScope {
  readonly view: View
  readonly stack: string
  /** The objects that the same deployment creates, such as `network shop_default`. */
  readonly declared?: ReadonlySet<string>
  /** The store without the transaction that is being checked. Default: `view`. */
  readonly committed?: View
  /** Set for a spec that a service has or had. What it names may be gone by now. */
  readonly isStored?: true
}

/** Why a value is refused. `field` is the path below the value, and `text` has the reason and the way out. */
export interface Objection {
  readonly field: string
  readonly text: string
}

/** Judges a value. Returns undefined to allow it. */
export type Rule<T> = (value: T, scope: StackScope) => Objection | string | undefined

/** Allows every value. It does not accept objects, so that each of their fields needs its own verdict. */
export const free: Rule<string | number | boolean | readonly string[]> = () => undefined

export const askAdministrator = 'Remove it, or have an administrator deploy this service'

/** Refuses every value. @param reason continues "it …". */
export function never(reason: string, wayOut = askAdministrator): Rule<unknown> {
  return () => `it ${reason}. ${wayOut}`
}

export function only(...values: readonly string[]): Rule<string> {
  return (value) =>
    values.includes(value)
      ? undefined
      : `it is ${value}, but may only be ${values.join(', ')}. ${askAdministrator}`
}

/** Judges an object. The compiler demands a rule for each field. Fields that are not set need no permission. */
export function fields<T extends object>(rules: {
  readonly [K in keyof T]-?: Rule<NonNullable<T[K]>>
}): Rule<T> {
  const known = new Map(Object.entries(rules as Readonly<Record<string, Rule<unknown>>>))
  return (object, scope) =>
    firstObjection(Object.entries(object), ([name, value]) =>
      isUnset(value) ? undefined : below(`.${name}`, (known.get(name) ?? noVerdict)(value, scope)),
    )
}

export function each<T>(rule: Rule<T>): Rule<readonly T[]> {
  return (items, scope) =>
    firstObjection(items.entries(), ([at, item]) => below(`[${at}]`, rule(item, scope)))
}

/** Judges each entry of a map. @param ruleOf returns the rule for a key. */
export function entries(ruleOf: (key: string) => Rule<string>): Rule<Readonly<Record<string, string>>> {
  return (map, scope) =>
    firstObjection(Object.entries(map), ([key, value]) => below(`[${key}]`, ruleOf(key)(value, scope)))
}

export function keys(...allowed: readonly string[]): Rule<Readonly<Record<string, string>>> {
  return entries((key) => (allowed.includes(key) ? free : never(`is not one of ${allowed.join(', ')}`)))
}

export function all<T>(...rules: readonly Rule<T>[]): Rule<T> {
  return (value, scope) => firstObjection(rules, (rule) => rule(value, scope))
}

export const noVerdict = never('has no verdict for deployers')

export const ownName: Rule<string> = (name, { stack }) =>
  isNamedAfter(stack, name) ? undefined : `${name} is not a name of this stack. Start it with ${stack}_`

export function granted({ view, stack }: StackScope, kind: GrantKind): readonly string[] {
  return grantsOfKind(view.stacks.get(stack)?.grants, kind)
}

export function howToGrant({ stack }: StackScope, kind: GrantKind, value: string | number): string {
  return `An administrator can allow it with 'skep grant ${stack} ${kind}=${value}'`
}

/** Allows a value that `skep grant` has opened to the stack. */
export function byGrant(kind: GrantKind): Rule<string> {
  return (value, scope) =>
    granted(scope, kind).includes(value)
      ? undefined
      : `stack ${scope.stack} has no ${kind} ${value}. ${howToGrant(scope, kind, value)}`
}

/** Finds an object by ID or name. */
export function findNamed(view: View, kind: NamedKind, ref: string) {
  const table = view[`${kind}s`]
  return table.get(ref) ?? table.by('name', ref.toLowerCase())[0]
}

export function isOwn(
  { view, stack, declared, isStored }: StackScope,
  kind: NamedKind,
  ref: string,
): boolean {
  const object = findNamed(view, kind, ref)
  return object === undefined
    ? (isStored ?? declared?.has(`${kind} ${ref}`) === true)
    : stackOf(object) === stack
}

/** Allows an object of the stack, or a granted one. A foreign object gets the same text as a missing one. */
export function ownOrGranted(kind: NamedKind): Rule<string> {
  return (ref, scope) => {
    const name = findNamed(scope.view, kind, ref)?.spec.Name ?? ref
    return isOwn(scope, kind, ref) || granted(scope, kind).includes(name)
      ? undefined
      : byGrant(kind)(ref, scope)
  }
}

export function below(step: string, result: ReturnType<Rule<unknown>>): Objection | undefined {
  if (typeof result === 'string') return { field: step, text: result }
  return result && { field: step + result.field, text: result.text }
}

function firstObjection<T, R>(items: Iterable<T>, judge: (item: T) => R | undefined): R | undefined {
  for (const item of items) {
    const objection = judge(item)
    if (objection !== undefined) return objection
  }
  return undefined
}

/** Clients send Go's zero values for the fields that a user has left out. */
function isUnset(value: unknown): boolean {
  if (Array.isArray(value)) return value.length === 0
  return typeof value === 'object' && value !== null ? Object.keys(value).length === 0 : !value
}
