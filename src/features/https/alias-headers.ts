import { isOlderThan } from '../../model/api-version.js'

/** Without this flag of an entry point, PHP reads a client's `X.Forwarded.For` as the proxy's header (CVE-2026-88011). */
export const aliasFlag = 'http.aliasheadersstrategy'

/** An older Traefik does not start with the flag. */
export const knowsAliasFlag = (version: string | undefined): boolean =>
  version !== undefined && !isOlderThan(version, '3.7.12')

export const isAliasFlag = (arg: string): boolean => /\.aliasheadersstrategy\b/i.test(arg)
