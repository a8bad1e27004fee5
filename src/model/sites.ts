import type { Route, Tls } from './labels/http.js'
import { readValidLabel } from './labels/index.js'

/** A site is a service with the label `skep.http`. A proxy is a Traefik with the label `skep.http.proxy`. */

type Labels = Readonly<Record<string, string>> | undefined

/** The network that sites and proxies join without naming it. It carries only connections from a proxy to a site. */
export const proxyNetwork = { id: 'skephttp00000000000000000', name: 'skep-http' } as const

/** The service of `skep http on`. */
export const proxyName = 'skep-http'
/** Where a proxy finds its routes. */
export const proxyFolder = '/etc/skep-http'
/** The port at a proxy's address in the proxy network on which skepd answers ACME challenges. */
export const challengePort = 61080
/** Precedes the token in the URL of a challenge. Source: RFC 8555, section 8.3. */
export const challengePath = '/.well-known/acme-challenge/'

export const routesOf = (labels: Labels): readonly Route[] => readValidLabel(labels, 'skep.http') ?? []
export const tlsOf = (labels: Labels): Tls => readValidLabel(labels, 'skep.http.tls')
export function tlsSecretOf(labels: Labels): string | undefined {
  const tls = tlsOf(labels)
  return tls.mode === 'secret' ? tls.secret : undefined
}
/** Returns the address of a route of the service with these labels. */
export const urlOf = ({ host, path }: Route, labels: Labels): string =>
  `${tlsOf(labels).mode === 'off' ? 'http' : 'https'}://${host}${path}`
export const isSite = (labels: Labels): boolean => labels?.['skep.http'] !== undefined
export const isProxy = (labels: Labels): boolean => labels?.['skep.http.proxy'] === 'true'
export const joinsProxyNetwork = (labels: Labels): boolean => isSite(labels) || isProxy(labels)

export const isSamePlace = (a: Omit<Route, 'port'>, b: Omit<Route, 'port'>): boolean =>
  a.host === b.host && a.path === b.path

/** A certificate with its intermediates, and its private key. */
export interface ChainAndKey {
  readonly chainPem: string
  readonly keyPem: string
}

/** The routes and certificates for a node with a proxy. The network table has the tasks' addresses and ports. */
export interface Sites {
  readonly routes: readonly (Omit<Route, 'port'> & {
    readonly serviceId: string
    readonly tls: Tls['mode']
  })[]
  readonly certificates: readonly ChainAndKey[]
  /** Identifies the swarm's ACME account in the answer to a challenge. Empty until the first order. */
  readonly thumbprint: string
}

/** `dns`: the name does not lead to a proxy. `unreachable` and `refused` are about the certificate authority. */
export const orderFailures = ['dns', 'unreachable', 'refused'] as const
export const siteFailures = ['no-proxy', 'port', 'secret', ...orderFailures] as const
export const certificateStates = ['off', 'ordering', 'valid', 'missing', 'expired'] as const

export interface CertificateState {
  readonly certificate: (typeof certificateStates)[number]
  /** Unix ms. */
  readonly expiresAtMs?: number
  /** Why the site has no certificate, or gets no new one. A failure that is not `isUrgent` may end by itself. */
  readonly failure?: {
    readonly cause: (typeof siteFailures)[number]
    readonly text: string
    readonly isUrgent: boolean
  }
}

/** The state of one route. `tasks` counts those that get its requests. */
export type SiteState = CertificateState & {
  readonly host: string
  readonly url: string
  readonly tasks: number
}
