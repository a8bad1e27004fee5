import { isOlderThan } from '../../model/api-version.js'

/**
 * A flag for Traefik's entry points that makes Traefik drop headers whose names imitate another header. Without it, PHP
 * mistakes a client's `X.Forwarded.For` for the proxy's `X-Forwarded-For` (CVE-2026-88011).
 */
export const aliasFlag = 'http.aliasheadersstrategy'

/** Older versions of Traefik refuse to start with the flag. */
export const knowsAliasFlag = (version: string | undefined): boolean =>
  version !== undefined && !isOlderThan(version, '3.7.12')

export const isAliasFlag = (arg: string): boolean => /\.aliasheadersstrategy\b/i.test(arg)
