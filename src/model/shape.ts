import type { Static, TSchema } from 'typebox'
import { Compile } from 'typebox/compile'

/**
 * Checks values that come from outside. The schema is compiled on first use: a daemon knows many messages when it starts,
 * and most of them never come.
 */
export class Shape<S extends TSchema = TSchema> {
  readonly schema: S
  #validator: ReturnType<typeof Compile<S>> | undefined

  constructor(schema: S) {
    this.schema = schema
  }

  validate(value: unknown): value is Static<S> {
    return this.#compiled().Check(value)
  }

  /** Where and why a value does not fit, behind a colon. */
  errors(value: unknown): string {
    const [error] = this.#compiled().Errors(value)
    return error === undefined ? '' : `: ${error.instancePath} ${error.message}`
  }

  #compiled(): ReturnType<typeof Compile<S>> {
    return (this.#validator ??= Compile(this.schema))
  }
}
