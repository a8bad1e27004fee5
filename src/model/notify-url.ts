import { badRequest } from './errors.js'
import { webUrl } from './labels/notify.js'
import type { Cluster } from './objects.js'
import type { SwarmSpec } from './spec/index.js'

const label = 'skep.notify'
const hiddenPath = '/(hidden)'

/**
 * Moves the URL of `skep.notify` out of a swarm's spec, because anyone who knows it can post to the chat. The label
 * keeps only the host. A client that sends this label back keeps the URL. A new URL hears of all current problems.
 * @throws {SwarmError} InvalidArgument. The message does not repeat the URL, because it goes into the audit log.
 */
export function withHiddenUrl(spec: SwarmSpec, before?: Cluster): Pick<Cluster, 'spec' | 'notify'> {
  const text = spec.Labels?.[label]
  if (text === undefined) return { spec }
  const known = before?.notify
  if (known !== undefined && text === before?.spec.Labels?.[label]) return { spec, notify: known }
  const url = webUrl.parse(text)
  if (url === undefined || text.endsWith(hiddenPath))
    throw badRequest(`invalid label ${label}: want the whole URL, such as https://chat.example.org/hooks/KEY`)
  return {
    spec: { ...spec, Labels: { ...spec.Labels, [label]: url.origin + hiddenPath } },
    notify: url.href === known?.url ? known : { url: url.href, count: 0, announced: [] },
  }
}
