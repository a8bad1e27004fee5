import type { LabelParser } from './parsers.js'

/** Sends the requests for a host name and path to a port of a service's tasks. */
export interface Route {
  readonly host: string
  /** Such as `/api`, which also matches `/api/users`. Empty for all paths. */
  readonly path: string
  readonly port: number
}

const maxRoutes = 100
const maxRouteLength = 250
const lastPort = 65535
/** Traefik quotes rules with backticks and reads its file as a template, so the pattern allows only harmless characters. */
const routePattern = /^([a-z0-9.-]+)((?:\/[\w.~-]+)*):([1-9]\d*)$/
const dnsLabel = /^(?!-)[a-z0-9-]{1,63}(?<!-)$/

export const routes: LabelParser<readonly Route[]> = {
  expected:
    'HOST[/PATH]:PORT with a host name in lower-case ASCII, such as shop.example.org:8080 or example.org/api:3000, or several with commas',
  parse(text) {
    const items = text.split(',')
    const parsed = items.slice(0, maxRoutes).flatMap((item) => parseRoute(item.trim()) ?? [])
    return new Set(parsed.map(({ host, path }) => host + path)).size === items.length ? parsed : undefined
  },
}

function parseRoute(text: string): Route | undefined {
  const [, host = '', path = '', port] = (text.length <= maxRouteLength && routePattern.exec(text)) || []
  const isName = host.split('.').every((label) => dnsLabel.test(label)) && !/(^|\.)\d+$/.test(host)
  const isPlain = !path.split('/').some((part) => part === '.' || part === '..')
  return isName && isPlain && Number(port) <= lastPort ? { host, path, port: Number(port) } : undefined
}

export type Tls = { readonly mode: 'auto' | 'off' } | { readonly mode: 'secret'; readonly secret: string }

export const tls: LabelParser<Tls> = {
  expected: 'auto, off or secret:NAME',
  parse(text) {
    if (text === 'auto' || text === 'off') return { mode: text }
    const secret = /^secret:([\w.-]+)$/.exec(text)?.[1]
    return secret === undefined ? undefined : { mode: 'secret', secret }
  },
}

export const httpsUrl: LabelParser<string> = {
  expected: 'a URL such as https://ca.example.org/directory',
  parse: (text) => (text.startsWith('https://') && URL.canParse(text) ? text : undefined),
}
