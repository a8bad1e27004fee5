import { exampleHost, type Example } from './example.js'

/** Returns the curl command that sends an example request. */
export function curlCommand(method: string, path: string, example: Example): string {
  const { id = '', query = {}, headers = {}, reads = {}, prepare, body, upload, output } = example
  const isGet = method === 'get'
  const valueOf = (name: string, value: unknown) => (name in reads ? `$${name}` : String(value))
  // curl's `--data-urlencode` builds a query string only for GET, so encode the values here for other methods.
  const search = Object.entries(query).map(
    ([name, value]) =>
      `${name}=${isGet || name in reads ? valueOf(name, value) : encodeURIComponent(String(value))}`,
  )
  const url = exampleHost + path.replace('{id}', valueOf('id', id))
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
