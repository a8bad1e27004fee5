import { readFileSync } from 'node:fs'
import {
  ApiDescription,
  strictly,
  type AcceptedFault,
  type HttpResponse,
  type Operation,
  type Schema,
} from './api-description.js'

const acceptedFaults: readonly AcceptedFault[] = [
  {
    name: 'refused-everywhere',
    reason:
      'Every operation can refuse the API version, the host name, the web page, and the length of the body.',
    fault:
      /^\w+ (400|403|413): (the status is not documented|the type is text\/plain).* (is too (old|new|large)\b|may not use this API|is not a known name of this host)/,
  },
  {
    name: 'events-before-1.52',
    reason: 'Up to API version 1.51, events are application/json.',
    fault: /^SystemEvents 200: the type is application\/json/,
  },
  {
    name: 'other-engines',
    reason: 'Engines differ in kind and age: their answers can have more members, and other media types.',
    fault:
      /^(SystemInfo 200: \/(?!Swarm\b)\S+ is not documented|(Container|Exec|Image|SystemDataUsage)\w* 20\d: (\S+ is not documented|the type is ))/,
  },
  {
    name: 'errors-of-podman',
    reason: 'They have two more members.',
    fault: /^\w+ [45]\d\d: \/(cause|response) is not documented/,
  },
  {
    name: 'largest-uint64',
    reason: 'Go clients can ask for 2^64 - 1 of something, and get back what they sent.',
    fault: /^Service\w+ 200: \S+ must be <= .*: 18446744073709552000$/,
  },
]

interface Document {
  readonly paths: Readonly<Record<string, Readonly<Record<string, DocumentedOperation>>>>
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> }
}

interface DocumentedOperation {
  readonly operationId: string
  readonly responses: Readonly<
    Record<string, { readonly content?: Readonly<Record<string, DocumentedBody>> }>
  >
}

interface DocumentedBody {
  readonly schema: Schema
  /** The schema of each value in a streamed response. */
  readonly 'x-itemSchema'?: Schema
}

/**
 * Checks a response of skepd against openapi/openapi.json (status, media type and every field), and returns it.
 * Operations that the document lacks are not checked.
 * @throws {Error} with a list of the differences.
 */
export function documented<A extends HttpResponse>(method: string, path: string, response: A): A {
  const faults = description
    .faultsOf(method, path, response)
    .filter((text) => !acceptedFaults.some(({ fault }) => fault.test(text)))
  if (faults.length > 0)
    throw new Error(`${method} ${path} is not answered as documented:\n${faults.join('\n')}`)
  return response
}

const description = readDescription()

function readDescription(): ApiDescription {
  const { paths, components } = JSON.parse(readFileSync('openapi/openapi.json', 'utf8'), strictly) as Document
  const operations = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => toOperation(method, path, operation)),
  )
  const structs = Object.entries(components.schemas).map(
    ([name, schema]) => [`#/components/schemas/${name}`, schema] as const,
  )
  return new ApiDescription(operations, Object.fromEntries(structs))
}

function toOperation(
  method: string,
  path: string,
  { operationId, responses }: DocumentedOperation,
): Operation {
  const expected = Object.entries(responses).map(([status, { content = {} }]) => {
    const [body = { schema: {} }] = Object.values(content)
    const schema = body['x-itemSchema'] ?? body.schema
    return [status, { mediaTypes: Object.keys(content), schema }] as const
  })
  return { id: operationId, method: method.toUpperCase(), path, responses: Object.fromEntries(expected) }
}
