import { mapValues } from '../../../env/own.js'
import { exampleHost, type Example } from './example.js'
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
    ...(parameters && {
      parameters: parameters.map((parameter) => withValue(parameter, values[parameter.name])),
    }),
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

/** Returns the curl command that sends an example request. */
function curlCommand(method: string, path: string, example: Example): string {
  const { id = '', query = {}, headers = {}, reads = {}, prepare, body, upload, output } = example
  const isGet = method === 'get'
  const formatValue = (name: string, value: unknown) => (name in reads ? `$${name}` : String(value))
  // curl's `--data-urlencode` builds a query string only for GET, so encode the values here for other methods.
  const search = Object.entries(query).map(
    ([name, value]) =>
      `${name}=${isGet || name in reads ? formatValue(name, value) : encodeURIComponent(String(value))}`,
  )
  const url = exampleHost + path.replace('{id}', formatValue('id', id))
  const hasBody = body !== undefined || upload !== undefined
  const options = [
    ...(isGet ? search.map((argument) => `--data-urlencode ${quoted(argument)}`) : []),
    ...Object.entries(headers).map(([name, value]) => `--header ${quoted(`${name}: ${value}`)}`),
    ...(hasBody ? [`--header 'Content-Type: application/${body ? 'json' : 'x-tar'}'`] : []),
    ...(body === undefined ? [] : [`--data ${bodyText(body, reads)}`]),
    ...(upload === undefined ? [] : [`--data-binary @${upload}`]),
    ...(output === undefined ? [] : [`--output ${output}`]),
  ]
  const verb = verbs[method] ?? `--request ${method.toUpperCase()} `
  const command = isGet
    ? `curl ${search.length > 0 ? '--get ' : ''}${url}`
    : `curl ${verb}${search.length > 0 ? `"${url}?${search.join('&')}"` : url}`
  const lookups = Object.entries(reads).map(([name, read]) => `${name}=$(${read})\n`)
  const preparation = prepare === undefined ? '' : `${prepare}\n`
  return lookups.join('') + preparation + [command, ...options].join(' \\\n  ')
}

const verbs: Readonly<Record<string, string>> = { head: '--head ' }

/** Quotes text for the shell. Uses double quotes if the shell must expand a variable. */
const quoted = (text: string) =>
  /^\w+=\$\w+$/.test(text) ? `"${text}"` : `'${text.replaceAll("'", `'\\''`)}'`

/** Quotes a JSON body for the shell. If a field is a key of `reads`, its value becomes a shell variable: `$name`. */
function bodyText(body: object, reads: object): string {
  const json = JSON.stringify(body, (name, value: unknown) => (name in reads ? `$${name}` : value), 2)
  return quoted(json).replaceAll(/"\$(\w+)"/g, `"'$$$1'"`)
}
