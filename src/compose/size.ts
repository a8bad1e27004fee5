import { formatLimit, limits, type InputLimit } from '../model/limits.js'
import type { Layer } from './layer.js'
import { getMappingAt, isList, isMapping, type Value } from './tree.js'

/** Counts what a project has expanded to so far. A few lines of aliases or variables can stand for a billion values. */
export class ProjectSize {
  #values = 0
  #characters = 0

  /** @throws {Error} once the project exceeds a limit. */
  add(values: number, characters: number): void {
    this.#values += values
    this.#characters += characters
    if (this.#values > limits.projectValues.max) throw tooLarge(limits.projectValues)
    if (this.#characters > limits.projectText.max) throw tooLarge(limits.projectText)
  }

  /** Counts a value with everything in it. @throws like `add`. */
  addValue(value: Value): void {
    this.add(1, typeof value === 'string' ? value.length : 0)
    if (isList(value)) for (const item of value) this.addValue(item)
    if (!isMapping(value)) return
    for (const [key, item] of Object.entries(value)) {
      this.add(0, key.length)
      this.addValue(item)
    }
  }
}

function tooLarge(limit: InputLimit): Error {
  return new Error(
    `the project expands beyond the limit of ${formatLimit(limit)}: repeat less through aliases, variables, port ranges and other files, or split it`,
  )
}

/** The reason to refuse too many levels of `what`. */
export function describeTooDeep(what: string): string {
  return `nests ${what} beyond the limit of ${formatLimit(limits.projectDepth)}`
}

/** @throws {ComposeError} if the layer has too many services. */
export function checkServiceCount({ tree, positions }: Layer): void {
  if (Object.keys(getMappingAt(tree, 'services')).length <= limits.projectServices.max) return
  const text = `exceeds the limit of ${formatLimit(limits.projectServices)}: split the project`
  throw positions.error(text, ['services'])
}
