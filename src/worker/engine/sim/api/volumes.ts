// The `/volumes` routes of the simulated engine, which imitates Docker's API. Its volumes hold no data.
import { SwarmError } from '../../../../model/errors.js'
import { formatTime } from '../../../../model/text/time.js'
import type { SimVolume } from '../volumes.js'
import type { SimWorld } from '../world.js'
import { flag, json, noContent, record, stringRecord, type SimResponse, type SimRequest } from './response.js'
import { volumeMountpoint } from './container-views.js'
import { parseFilters } from './filters.js'

function view(volume: SimVolume): object {
  return {
    CreatedAt: formatTime(volume.createdAtMs),
    Driver: volume.driver,
    Labels: Object.keys(volume.labels).length === 0 ? null : volume.labels,
    Mountpoint: volumeMountpoint(volume.name),
    Name: volume.name,
    Options: Object.keys(volume.options).length === 0 ? null : volume.options,
    Scope: 'local',
  }
}

function mustFind(world: SimWorld, name: string): SimVolume {
  const volume = world.volumes.get(name)
  if (volume === undefined) throw new SwarmError('NotFound', `get ${name}: no such volume`)
  return volume
}

export function list(world: SimWorld, { query }: SimRequest): SimResponse {
  const filters = parseFilters(query, ['dangling', 'driver', 'label', 'name'])
  const dangling = filters.flag('dangling')
  const volumes = world.volumes
    .list()
    .filter(
      (volume) =>
        filters.any('name', (name) => volume.name.includes(name)) &&
        filters.allows('driver', volume.driver) &&
        filters.selectsLabels(volume.labels) &&
        (dangling === undefined || (world.usersOfVolume(volume.name).length === 0) === dangling),
    )
  return json({ Volumes: volumes.map(view), Warnings: null })
}

export function create(world: SimWorld, { body }: SimRequest): SimResponse {
  const { Name, Driver, Labels, DriverOpts } = record(body)
  const volume = world.volumes.ensure(typeof Name === 'string' ? Name : '', {
    driver: typeof Driver === 'string' ? Driver : undefined,
    labels: stringRecord(Labels),
    options: stringRecord(DriverOpts),
  })
  return json(view(volume), 201)
}

export function inspect(world: SimWorld, { ref }: SimRequest): SimResponse {
  return json(view(mustFind(world, ref)))
}

export function remove(world: SimWorld, { ref: name, query }: SimRequest): SimResponse {
  const volume = world.volumes.get(name)
  if (volume === undefined) {
    if (flag(query, 'force')) return noContent
    throw new SwarmError('NotFound', `get ${name}: no such volume`)
  }
  const users = world.usersOfVolume(name)
  if (users.length > 0) {
    throw new SwarmError('AlreadyExists', `remove ${name}: volume is in use - [${users.join(', ')}]`)
  }
  world.volumes.remove(volume)
  return noContent
}

export function prune(world: SimWorld, { query }: SimRequest): SimResponse {
  const filters = parseFilters(query, ['all', 'label', 'label!'])
  const all = filters.flag('all') === true
  const gone = world.volumes
    .list()
    .filter(
      (volume) =>
        (all || volume.anonymous) &&
        filters.selectsLabels(volume.labels) &&
        world.usersOfVolume(volume.name).length === 0,
    )
  for (const volume of gone) world.volumes.remove(volume)
  return json({ VolumesDeleted: gone.length === 0 ? null : gone.map(({ name }) => name), SpaceReclaimed: 0 })
}
