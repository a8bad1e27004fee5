// Builds the rule expressions and priorities of Traefik's routers. Does no I/O. Nothing is escaped here, because the
// parsers of the labels allow no character that could end a quoted string.
import { isWildcardHost, type UrlPrefix } from '../../../model/services/sites.js'

/** Formats one condition, such as ``Path(`/api`)``. */
export const matcher = (name: string, ...args: readonly string[]): string =>
  `${name}(${args.map((arg) => `\`${arg}\``).join(', ')})`

export const fromAny = (subnets: readonly string[]): string =>
  `(${subnets.map((subnet) => matcher('ClientIP', subnet)).join(' || ')})`

const literal = (text: string) => text.replaceAll('.', '[.]')

export function hostRule(host: string): string {
  const name = isWildcardHost(host)
    ? matcher('HostRegexp', `^[a-z0-9_-]+${literal(host.slice(1))}[.]?$`)
    : matcher('Host', host)
  // Before 3.7.9, Traefik passes the body of a CONNECT on as a request, whose response the next visitor gets.
  return `${name} && !${matcher('Method', 'CONNECT')}`
}

export function prefixRule({ host, path }: UrlPrefix): string {
  return path === ''
    ? hostRule(host)
    : `${hostRule(host)} && (${matcher('Path', path)} || ${matcher('PathPrefix', `${path}/`)})`
}

/**
 * Patterns for text that some servers read as a slash, a dot, or the start of a segment's parameters, while Traefik
 * leaves it encoded. An attacker could use such text to reach a protected path through a public route.
 */
const slash = String.raw`([/\\\x{ff0f}\x{ff3c}]|%(25)*(2f|5c))`
const dot = String.raw`([.\x{2024}\x{2025}\x{fe52}\x{ff0e}]|%(25)+2e)`
const semicolon = '(;|%(25)*3b)'
const segmentEnd = String.raw`($|${slash}|${semicolon}|[\x00-\x20]|%3f|%23)`
const separator = `((${semicolon}[^/]*)?${slash})+`

/**
 * Matches a non-ASCII character, a blank, or a percent escape. A server may drop it, decode it again, or fold it into a
 * letter.
 */
const odd = String.raw`([^!-~]|%[\da-fu]*)`
/** A character of a segment that may end up as ASCII: Latin letters in all their forms, marks, blanks and invalid bytes. */
const nearAscii = String.raw`[\x00-.0-\x{36f}\x{1680}\x{180e}\x{1d00}-\x{24ff}\x{3000}\x{fb00}-\x{fb06}\x{fe00}-\x{ffff}\x{1d400}-\x{1d7ff}]`
/**
 * Splits a path into single characters, or into letter groups that one character can stand for, as `ß` does for `ss`.
 */
const glyphs = /s[st]|ff?[il]|ff|./gi

function listSpellings(glyph: string): string {
  if (glyph === '/') return `${odd}*${separator}`
  return `${odd}*(${glyph.length > 1 ? glyph.replace(/./g, listSpellings) : literal(glyph)}|${odd})`
}

/** Matches the paths that a server may read as this URL prefix, such as `/ADMIN`, `/admin;x` or `/admın` for `/admin`. */
export function spellingsRule({ host, path }: UrlPrefix): string {
  const starts = [
    `${path.replace(glyphs, listSpellings)}([.]|${odd})*`,
    // The first pattern alone would also match any long word in a non-Latin script.
    `(${separator}${nearAscii}+){${path.split('/').length - 1}}`,
  ]
  return [hostRule(host), ...starts.map((start) => matcher('PathRegexp', `(?i)^${start}${segmentEnd}`))].join(
    ' && ',
  )
}

/** Matches the paths with a `.` or `..` that Traefik has not resolved, such as `/a/..;/admin`. They may lead anywhere. */
export function dotSegmentsRule(host: string): string {
  return `${hostRule(host)} && ${matcher('PathRegexp', `(?i)${slash}${dot}{1,2}${segmentEnd}`)}`
}

const isGet = matcher('Method', 'GET')
const isPost = matcher('Method', 'POST')
const hasHeader = (name: string, pattern: string) => matcher('HeaderRegexp', name, pattern)

/**
 * Matches the requests that no site needs, and for each of which Traefik would keep counters: TRACE, HTTP/2's PRI, a
 * WebSocket without GET, and gRPC without POST.
 */
export const oddMethodsRule = [
  matcher('Method', 'TRACE'),
  matcher('Method', 'PRI'),
  `(!${isGet} && ${hasHeader('Upgrade', '(?i)websocket')} && ${hasHeader('Connection', '(?i)upgrade')})`,
  `(!${isPost} && ${hasHeader('Content-Type', '^application/grpc')})`,
].join(' || ')

/** The kinds of routers that one URL prefix has, from the lowest priority to the highest. */
const ranks = ['spellings', 'direct', 'forwarded', 'sticky', 'probe'] as const
export type Rank = (typeof ranks)[number]

/** The priority of Skep's own routers, which come before those of all sites. */
export const firstPriority = 1_000_000
const namePriority = 10_000

/**
 * Returns a router's priority: exact host names before wildcards, then longer paths first. The factor 2 leaves
 * `priority + 1` free for the router that limits logins.
 */
export function computePriority({ host, path }: UrlPrefix, rank: Rank): number {
  return (isWildcardHost(host) ? 1 : namePriority) + 2 * (path.length * ranks.length + ranks.indexOf(rank))
}
