import type { TSchema } from 'typebox'
import type { Spec } from '../../model/spec/schema.js'

// Derives the types of a route's parameters, query, body and response from its definition, which is the type parameter
// `O` throughout. Handlers and clients both use these types, so the compiler keeps them in agreement.

/** The names of a path's parameters: `'id'` for `GET /nodes/{id}`. */
type NamesIn<Path> = Path extends `${string}{${infer Name}}${infer Rest}` ? Name | NamesIn<Rest> : never
type ValueOf<S> = S extends TSchema ? Spec<S> : never
type Declared<O> = O extends { readonly query: infer Query } ? Query : object
type RequiredIn<O> = O extends { readonly required: readonly (infer Name)[] } ? Name : never
/** The names of the boolean and list parameters, which have a value even if the request lacks them. */
type DefaultedIn<Query> = {
  [Name in keyof Query]: ValueOf<Query[Name]> extends boolean | readonly string[] ? Name : never
}[keyof Query]

export type ParamsOf<O> = O extends { readonly route: infer Route }
  ? { readonly [Name in NamesIn<Route>]: string }
  : never

/**
 * The query as a handler gets it. Docker's routes get strings, because each of them parses its parameters differently.
 */
export type QueryOf<O, Query = Declared<O>> = O extends { readonly route: `${string} /skep/${string}` }
  ? {
      readonly [Name in keyof Query]:
        | ValueOf<Query[Name]>
        | (Name extends RequiredIn<O> | DefaultedIn<Query> ? never : undefined)
    }
  : O extends { readonly responses: object }
    ? { readonly [Name in keyof Query]?: string }
    : Readonly<Record<string, string | undefined>>

type JsonIn<Response> = Response extends { readonly itemSchema: infer Line }
  ? ValueOf<Line>
  : Response extends { readonly schema: infer S }
    ? ValueOf<S>
    : undefined

/** The body of a success, or one line of a stream. */
export type ResponseOf<O> = O extends { readonly responses: infer All } ? JsonIn<All[keyof All]> : unknown

/** `T` before `JSON.stringify`, which leaves out the members that are undefined. */
export type Sendable<T> = T extends object
  ? { readonly [K in keyof T]: Sendable<T[K]> | (undefined extends T[K] ? undefined : never) }
  : T

/**
 * The names of the members, at any depth, that `T` has and `Known` lacks. TypeScript's own check for excess properties
 * works only on object literals.
 */
export type ExtraMembers<T, Known> = unknown extends Known
  ? never
  : [keyof Known] extends [never]
    ? never
    : T extends readonly (infer Item)[]
      ? ExtraMembers<Item, Known extends readonly (infer KnownItem)[] ? NonNullable<KnownItem> : unknown>
      : T extends object
        ? {
            [K in keyof T]-?: K extends keyof Known
              ? ExtraMembers<T[K], NonNullable<Known[K]>>
              : string extends K
                ? never
                : K
          }[keyof T]
        : never

type Filters = Readonly<Record<string, readonly string[]>>
type SentQuery<O, Query = Declared<O>> = {
  readonly [Name in keyof Query]?: (Name extends 'filters' ? Filters : ValueOf<Query[Name]>) | undefined
} & { readonly [Name in RequiredIn<O> & keyof Query]: ValueOf<Query[Name]> }

/** The arguments of a call: the path parameters by name, `query` and `json`. */
export type ArgumentsOf<O> = ParamsOf<O> &
  (O extends { readonly query: object }
    ? [RequiredIn<O>] extends [never]
      ? { readonly query?: SentQuery<O> }
      : { readonly query: SentQuery<O> }
    : { readonly query?: never }) &
  (O extends { readonly body: infer S } ? { readonly json: Sendable<ValueOf<S>> } : unknown)
