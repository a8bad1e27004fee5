import { curlCommand } from './curl.js'
import type { Example } from './example.js'
import { examples } from './index.js'

type Content = Readonly<Record<string, object>>

interface Operation {
  readonly operationId?: string
  readonly description?: string
  readonly parameters?: readonly { readonly name: string }[]
  readonly requestBody?: { readonly content: Content }
  readonly responses?: Readonly<Record<string, { readonly content?: Content }>>
  readonly 'x-codeSamples'?: readonly { readonly source: string }[]
}

/** Adds the examples to an OpenAPI document, each with its curl command as `x-codeSamples`. */
export function addExamples<T extends { readonly paths?: object }>(document: T): T {
  return mapOperations(document, (operation, method, path) => {
    const example = examples[operation.operationId ?? '']
    if (example === undefined) return operation
    const source = curlCommand(method, path, example)
    return { ...withExample(operation, example), 'x-codeSamples': [{ lang: 'Shell', label: 'curl', source }] }
  })
}

/** Repeats the curl commands in the descriptions, because Swagger UI does not show `x-codeSamples`. */
export function describeSamples<T extends { readonly paths?: object }>(document: T): T {
  return mapOperations(document, (operation) => {
    const samples = (operation['x-codeSamples'] ?? []).map(({ source }) => `\`\`\`sh\n${source}\n\`\`\``)
    return { ...operation, description: [operation.description ?? '', ...samples].join('\n\n') }
  })
}

function withExample(operation: Operation, { id, query, headers, body, response }: Example): Operation {
  const { parameters, requestBody, responses } = operation
  const values: Readonly<Record<string, unknown>> = { ...query, ...headers, id }
  return {
    ...operation,
    ...(parameters && { parameters: parameters.map((one) => withValue(one, values[one.name])) }),
    ...(requestBody && { requestBody: withContent(requestBody, body) }),
    ...(responses && {
      responses: mapValues(responses, (documented, status) =>
        status.startsWith('2') ? withContent(documented, response) : documented,
      ),
    }),
  }
}

function withContent<T extends { readonly content?: Content }>(part: T, value: unknown): T {
  return part.content
    ? { ...part, content: mapValues(part.content, (media) => withValue(media, value)) }
    : part
}

const withValue = <T extends object>(part: T, value: unknown): T =>
  value === undefined ? part : { ...part, example: value }

function mapOperations<T extends { readonly paths?: object }>(
  document: T,
  change: (operation: Operation, method: string, path: string) => Operation,
): T {
  const paths = (document.paths ?? {}) as Readonly<Record<string, Readonly<Record<string, Operation>>>>
  return {
    ...document,
    paths: mapValues(paths, (methods, path) =>
      mapValues(methods, (operation, method) => change(operation, method, path)),
    ),
  }
}

function mapValues<T>(record: Readonly<Record<string, T>>, change: (value: T, key: string) => T) {
  return Object.fromEntries(Object.entries(record).map(([key, value]) => [key, change(value, key)]))
}
