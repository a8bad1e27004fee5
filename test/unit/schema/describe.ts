import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { API, type Checker, type Type } from 'typescript/sync'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import { labelDefinitions } from '../../../src/model/labels/index.js'

const directory = resolve('test/unit/schema')
export const recordingPath = join(directory, `version-${latestClusterVersion}.txt`)

/** Describes a type: either a primitive's name, or its parts, each with a path suffix such as `.id` or `[]`. */
type Shape = string | readonly (readonly [suffix: string, Shape])[]

/**
 * The schema of the log and the wire, with one line for each field. The compiler expands `Roots`, so names of types,
 * comments and the order of fields do not matter.
 */
export function describeSchema(): readonly string[] {
  const api = new API({ cwd: directory })
  try {
    const [project] = api.createSnapshot({ openProjects: [join(directory, 'tsconfig.json')] }).getProjects()
    const file = join(directory, 'roots.ts')
    const roots = project?.checker.getTypeAtPosition(file, readFileSync(file, 'utf8').indexOf('Roots {'))
    assert.ok(project !== undefined && roots !== undefined)
    return [
      ...linesOf('', new Shapes(project.checker).of(roots), new Map()),
      ...[...labelDefinitions.keys()].sort().map((label) => `label ${label}`),
      ...clusterPortNames().map((name) => `cluster port ${name}`),
    ]
  } finally {
    api.close()
  }
}

class Shapes {
  readonly #checker: Checker
  readonly #known = new Map<number, Shape>()

  constructor(checker: Checker) {
    this.#checker = checker
  }

  of(type: Type | undefined): Shape {
    assert.ok(type !== undefined && !type.isErrorType(), 'a type of the schema does not compile')
    const shape = this.#known.get(type.id) ?? this.#expand(type)
    this.#known.set(type.id, shape)
    return shape
  }

  #expand(type: Type): Shape {
    const checker = this.#checker
    if (type.isUnionType()) return union(type.getTypes().map((variant) => this.of(variant)))
    if (!type.isObjectType() && !type.isIntersectionType()) return checker.typeToString(type)
    const name = type.getSymbol()?.name
    if (name === 'Buffer' || name === 'Uint8Array') return 'bytes'
    if (type.isTypeReference() && (checker.isArrayLikeType(type) || name === 'ReadonlyMap')) {
      return checker.getTypeArguments(type).map((item, at) => [`[${at || ''}]`, this.of(item)])
    }
    return sorted([
      ...checker
        .getPropertiesOfType(type)
        .map((field) => [`.${field.name}`, this.of(checker.getTypeOfSymbol(field))] as const),
      ...checker.getIndexInfosOfType(type).map(({ valueType }) => ['.*', this.of(valueType)] as const),
    ])
  }
}

/** Names each variant by its constant fields: `(hello)`. An optional object gets a `?`. */
function union(variants: readonly Shape[]): Shape {
  const primitives = variants
    .filter((shape) => typeof shape === 'string')
    .sort()
    .join(' | ')
  const objects = variants.filter((shape) => typeof shape !== 'string')
  if (objects.length === 0) return primitives
  if (objects.length === 1 && primitives === 'undefined') return objects.map((shape) => ['?', shape])
  const named = objects.map((shape) => {
    const tags = shape.flatMap(
      ([, part]) => (typeof part === 'string' && /^"([^"]*)"$/.exec(part)?.[1]) || [],
    )
    return [`(${tags.join(',')})`, shape] as const
  })
  return sorted(primitives === '' ? named : [['', primitives], ...named])
}

function sorted(parts: Exclude<Shape, string>): Shape {
  return parts.toSorted((a, b) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1))
}

/** @param seen the first path of each object, by its JSON. Repetitions refer to that path. */
function linesOf(path: string, shape: Shape, seen: Map<string, string>): readonly string[] {
  if (typeof shape === 'string') return [`${path}: ${shape}`]
  if (shape.length === 0) return [`${path}: {}`]
  const key = JSON.stringify(shape)
  const first = seen.get(key)
  if (first !== undefined) return [`${path}: as ${first}`]
  if (shape.length > 2) seen.set(key, path)
  return shape.flatMap(([suffix, part]) => linesOf(`${path}${suffix}`, part, seen))
}

/** The calls and paths that nodes serve to each other. */
function clusterPortNames(): readonly string[] {
  return readdirSync('src', { recursive: true, encoding: 'utf8' })
    .filter((name) => /^(node|wire\/transfer)\/.*\.ts$/.test(name))
    .flatMap(
      (name) =>
        readFileSync(join('src', name), 'utf8').match(
          /(?<=const \w+(Call|Path) = '|defineCall\(\s*')[^']+/g,
        ) ?? [],
    )
    .sort()
}
