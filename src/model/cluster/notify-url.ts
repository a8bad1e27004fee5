import { badRequest } from '../errors.js'
import { webUrl } from '../labels/parsers.js'
import type { Cluster } from '../objects.js'
import type { SwarmSpec } from '../spec/index.js'

const hiddenPath = '/(hidden)'

/**
 * Moves the webhook URLs in the labels `skep.notify` and `skep.notify.heartbeat` out of a swarm's spec, into fields
 * that clients cannot read. The URLs are secrets, because anyone who knows them can post to the chat or fake a
 * heartbeat. The label keeps only the host. If a client sends that shortened label back, the stored URL stays. A new
 * URL gets notifications for all current problems.
 * @throws {SwarmError} InvalidArgument. The message does not repeat the URL, because it goes into the audit log.
 */
export function withHiddenUrl(
  spec: SwarmSpec,
  before?: Cluster,
): Pick<Cluster, 'spec' | 'notify' | 'heartbeat'> {
  const Labels = { ...spec.Labels }
  function hide<State extends { readonly url: string }>(
    label: string,
    known: State | undefined,
    begin: (url: string) => State,
  ) {
    const text = Labels[label]
    if (text === undefined) return undefined
    if (known !== undefined && text === before?.spec.Labels?.[label]) return known
    const url = webUrl.parse(text)
    if (url === undefined || text.endsWith(hiddenPath))
      throw badRequest(
        `invalid label ${label}: want the whole URL, such as https://chat.example.org/hooks/KEY`,
      )
    Labels[label] = url.origin + hiddenPath
    return url.href === known?.url ? known : begin(url.href)
  }
  const notify = hide('skep.notify', before?.notify, (url) => ({ url, count: 0, announced: [] }))
  const heartbeat = hide('skep.notify.heartbeat', before?.heartbeat, (url) => ({ url }))
  return {
    spec: { ...spec, ...(spec.Labels && { Labels }) },
    ...(notify && { notify }),
    ...(heartbeat && { heartbeat }),
  }
}
