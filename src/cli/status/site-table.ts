// Formats the table of sites in `skep status`. A site is a URL that Skep's built-in reverse proxy routes to a service.
import type { SiteResponse } from '../../routes/schema/sites.js'
import { formatRelativeTime } from '../times.js'
import { formatTable } from '../table.js'

export type ListedSite = SiteResponse & { readonly serviceName: string }

/** Collects the routes of services in the status, sorted by host name and path. */
export function listSites(
  services: readonly { readonly serviceName: string; readonly sites?: readonly SiteResponse[] }[],
): readonly ListedSite[] {
  const prefix = ({ url }: SiteResponse) => url.replace(/^\w+/, '')
  return services
    .flatMap(({ serviceName, sites = [] }) => sites.map((site) => ({ ...site, serviceName })))
    .sort((a, b) => (prefix(a) < prefix(b) ? -1 : 1))
}

export function formatSiteLines(sites: readonly ListedSite[], nowMs?: number): readonly string[] {
  const rows = sites.map((site) => [
    site.url,
    site.serviceName,
    site.redirectTo === undefined ? String(site.tasks) : 'redirect',
    certificateText(site, nowMs),
  ])
  return formatTable([['URL', 'SERVICE', 'TASKS', 'CERTIFICATE'], ...rows])
}

function certificateText({ certificate, expiresAt, reason }: SiteResponse, nowMs?: number): string {
  let text: string = certificate
  if (expiresAt !== undefined) {
    const expiry = formatRelativeTime(expiresAt, nowMs)
    text += certificate === 'valid' ? `, expires ${expiry}` : ` ${expiry}`
  }
  return reason === undefined ? text : `${text}: ${reason}`
}
