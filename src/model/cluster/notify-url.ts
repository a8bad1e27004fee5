// Keeps the URLs of `skep.notify` and `skep.notify.heartbeat` secret, because anyone who knows them can post to a chat,
// send mail or fake a heartbeat.

import { badRequest, type SwarmError } from '../errors.js'
import { describeValidUrl, publicOrigin, splitRecipients, splitUrls } from '../labels/notify.js'
import { webUrl } from '../labels/parsers.js'
import type { Cluster, NotifyState } from '../objects.js'
import type { SwarmSpec } from '../spec/index.js'

type ChannelFields = Pick<Cluster, 'notify' | 'notifyChannels'>

const maxChannels = 10
const maxLabelLength = 16_384
const hiddenEnding = /\/\(hidden(-\d+)?\)$/

/** Returns the channels for notifications: one for each URL of `skep.notify`. */
export function listChannels(cluster: ChannelFields | undefined): readonly NotifyState[] {
  return cluster?.notifyChannels ?? (cluster?.notify === undefined ? [] : [cluster.notify])
}

/** Returns the field that stores these channels. A single webhook stays where cluster version 1 looks for it. */
export function toChannelFields(channels: readonly NotifyState[]): ChannelFields {
  const [first] = channels
  if (first === undefined) return {}
  return channels.length === 1 && webUrl.parse(first.url) !== undefined
    ? { notify: first }
    : { notifyChannels: channels }
}

/**
 * Moves the URLs out of a swarm's labels, into fields that clients cannot read. A label keeps only the scheme and the
 * host of each. If a client sends such a shortened URL back, the stored one stays. A new URL gets notifications for all
 * current problems.
 * @throws {SwarmError} InvalidArgument. The message does not repeat the URL, because it goes into the audit log.
 */
export function withHiddenUrl(
  spec: SwarmSpec,
  before?: Cluster,
): Pick<Cluster, 'spec' | 'heartbeat'> & ChannelFields {
  const Labels = { ...spec.Labels }
  const channels = readChannels(Labels['skep.notify'], before)
  if (channels.size > 0) Labels['skep.notify'] = [...channels.keys()].join(' ')
  const heartbeat = readHeartbeat(Labels['skep.notify.heartbeat'], before)
  if (heartbeat !== undefined) Labels['skep.notify.heartbeat'] = hideUrl(heartbeat.url)
  return {
    spec: { ...spec, ...(spec.Labels && { Labels }) },
    ...toChannelFields([...channels.values()]),
    ...(heartbeat && { heartbeat }),
  }
}

/** Returns the channels of the label, by their shortened URLs. A channel that stays keeps that name, and its state. */
function readChannels(label: string | undefined, before?: Cluster): ReadonlyMap<string, NotifyState> {
  const channels = new Map<string, NotifyState>()
  if (label === undefined) return channels
  if (label.length > maxLabelLength)
    throw badRequest(`invalid label skep.notify: want at most ${maxLabelLength} characters`)
  const knownNames = splitUrls(before?.spec.Labels?.['skep.notify'] ?? '')
  const known = listChannels(before)

  const urls = new Set<string>()
  for (const text of splitUrls(label)) {
    const stored = known[knownNames.indexOf(text)]
    const found = stored === undefined ? splitRecipients(text) : [stored.url]
    if (found.length === 0 || (stored === undefined && hiddenEnding.test(text)))
      throw badUrl('skep.notify', describeValidUrl(text))
    for (const url of found) urls.add(url)
    if (urls.size > maxChannels)
      throw badRequest(`invalid label skep.notify: want at most ${maxChannels} recipients`)
  }

  const keptNames = knownNames.filter((_, index) => urls.has(known[index]?.url ?? ''))
  for (const url of urls) {
    const index = known.findIndex((channel) => channel.url === url)
    const name = knownNames[index] ?? hideUrl(url, [...keptNames, ...channels.keys()])
    channels.set(name, known[index] ?? { url, count: 0, announced: [] })
  }
  return channels
}

function readHeartbeat(label: string | undefined, before?: Cluster): Cluster['heartbeat'] {
  if (label === undefined) return undefined
  const known = before?.heartbeat
  if (known !== undefined && label === hideUrl(known.url)) return known
  const url = webUrl.parse(label)?.href
  if (url === undefined || hiddenEnding.test(label))
    throw badUrl('skep.notify.heartbeat', 'https://monitor.example.org/ping/KEY')
  return url === known?.url ? known : { url }
}

/** Shortens a URL, and numbers it if that name is taken. */
function hideUrl(url: string, taken: readonly string[] = []): string {
  let name = `${publicOrigin(url)}/(hidden)`
  for (let number = 2; taken.includes(name); number++) name = `${publicOrigin(url)}/(hidden-${number})`
  return name
}

function badUrl(label: string, example: string): SwarmError {
  return badRequest(`invalid label ${label}: want the whole URL, such as ${example}`)
}
