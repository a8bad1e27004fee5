// The `/networks` routes of the simulated engine, which imitates Docker's API. Its networks carry no traffic.
import { badRequest, SwarmError } from '../../../../model/errors.js'
import { formatTime } from '../../../../model/text/time.js'
import type { SimNetwork } from '../networks.js'
import type { SimWorld } from '../world.js'
import { json, noContent, record, stringRecord, type SimResponse, type SimRequest } from './response.js'
import { describeMember } from './endpoint-views.js'
import { parseFilters, nameMatches } from './filters.js'

function listRunningContainers(world: SimWorld, network: SimNetwork) {
  return world.usersOfNetwork(network).filter(({ state }) => state === 'running')
}

function isDangling(world: SimWorld, network: SimNetwork): boolean {
  return !network.builtin && listRunningContainers(world, network).length === 0
}

function view(network: SimNetwork, containers: object): object {
  return {
    Name: network.name,
    Id: network.id,
    Created: formatTime(network.createdAtMs),
    Scope: 'local',
    Driver: network.driver,
    EnableIPv6: false,
    IPAM: network.ipam,
    Internal: network.internal,
    Attachable: network.attachable,
    Ingress: false,
    ConfigFrom: { Network: '' },
    ConfigOnly: false,
    Containers: containers,
    Options: network.options,
    Labels: network.labels,
  }
}

function mustFind(world: SimWorld, text: string): SimNetwork {
  const network = world.networks.find(text)
  if (network === undefined) throw new SwarmError('NotFound', `network ${text} not found`)
  return network
}

export function list(world: SimWorld, { query }: SimRequest): SimResponse {
  const filters = parseFilters(query, ['dangling', 'driver', 'id', 'label', 'name', 'scope', 'type'])
  const dangling = filters.flag('dangling')
  const networks = world.networks
    .list()
    .filter(
      (network) =>
        (dangling === undefined || isDangling(world, network) === dangling) &&
        filters.any('id', (id) => network.id.includes(id)) &&
        filters.any('name', (name) => nameMatches(network.name, name)) &&
        filters.allows('driver', network.driver) &&
        filters.allows('scope', 'local') &&
        filters.any('type', (type) => (type === 'builtin') === network.builtin) &&
        filters.selectsLabels(network.labels),
    )
  return json(networks.map((network) => view(network, {})))
}

export function inspect(world: SimWorld, { ref }: SimRequest): SimResponse {
  const network = mustFind(world, ref)
  const containers = Object.fromEntries(
    listRunningContainers(world, network).map((container) => [
      container.id,
      describeMember(network, container),
    ]),
  )
  return json(view(network, containers))
}

export function create(world: SimWorld, { body }: SimRequest): SimResponse {
  const { Name, Driver, Internal, Attachable, Labels, Options, IPAM } = record(body)
  if (typeof Name !== 'string' || Name === '') {
    throw badRequest('invalid network name: name is empty')
  }
  const { Config: configs, ...ipam } = record(IPAM)
  const network = world.networks.create({
    name: Name,
    driver: typeof Driver === 'string' && Driver !== '' ? Driver : 'bridge',
    internal: Internal === true,
    attachable: Attachable === true,
    labels: stringRecord(Labels),
    options: stringRecord(Options),
    ipam: {
      Driver: 'default',
      Options: {},
      ...ipam,
      Config: Array.isArray(configs) ? configs.map(record) : [],
    },
  })
  return json({ Id: network.id, Warning: '' }, 201)
}

export function remove(world: SimWorld, { ref }: SimRequest): SimResponse {
  const network = mustFind(world, ref)
  const active = listRunningContainers(world, network)
  if (!network.builtin && active.length > 0) {
    throw new SwarmError(
      'PermissionDenied',
      `error while removing network: network ${network.name} id ${network.id} has active endpoints`,
    )
  }
  world.networks.remove(network)
  return noContent
}

export function prune(world: SimWorld, { query }: SimRequest): SimResponse {
  const filters = parseFilters(query, ['label', 'label!', 'until'])
  const untilMs = filters.untilMs(world.env.nowMs())
  const gone = world.networks
    .list()
    .filter(
      (network) =>
        isDangling(world, network) && network.createdAtMs <= untilMs && filters.selectsLabels(network.labels),
    )
  for (const network of gone) world.networks.remove(network)
  return json({ NetworksDeleted: gone.length === 0 ? null : gone.map(({ name }) => name) })
}
