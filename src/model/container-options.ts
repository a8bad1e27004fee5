import { SwarmError } from './errors.js'
import { parseBytes } from './units.js'

/**
 * Options of `docker run` that a service spec lacks. Users set them with service labels named after the flags. The
 * fields match the engine's `HostConfig`.
 */
export interface ContainerOptions {
  readonly Devices?: readonly DeviceMapping[]
  readonly DeviceRequests?: readonly DeviceRequest[]
  readonly Privileged?: boolean
  readonly ShmSize?: number
  readonly PidMode?: string
  readonly IpcMode?: string
  readonly SecurityOpt?: readonly string[]
  /** An empty list lets the container see all of `/proc` and `/sys`. */
  readonly MaskedPaths?: readonly string[]
  readonly ReadonlyPaths?: readonly string[]
}

export interface DeviceMapping {
  readonly PathOnHost: string
  readonly PathInContainer: string
  readonly CgroupPermissions: string
}

export interface DeviceRequest {
  readonly Driver: string
  /** The number of devices, or -1 for all. */
  readonly Count: number
  readonly DeviceIDs: readonly string[] | null
  readonly Capabilities: readonly (readonly string[])[] | null
  readonly Options: Readonly<Record<string, string>> | null
}

type Labels = Readonly<Record<string, string>>

/** The parser of one label. `read` returns undefined for an invalid value; `expected` describes valid ones in errors. */
interface Reader {
  readonly expected: string
  readonly read: (value: string) => ContainerOptions | undefined
}

const readers: Readonly<Record<string, Reader>> = {
  'skep.gpus': {
    expected: 'all, a number, or devices as in docker run --gpus (device=0; "device=0,1" with the quotes)',
    read: list(readGpus),
  },
  'skep.devices': {
    expected:
      'devices as in docker run --device, comma-separated (/dev/fuse, /dev/sda:/dev/xvda:r, vendor.com/gpu=0)',
    read: list(readDevices),
  },
  'skep.ipc': {
    expected: 'host, none, private or shareable',
    read: (value) =>
      ['host', 'none', 'private', 'shareable'].includes(value) ? { IpcMode: value } : undefined,
  },
  'skep.pid': { expected: 'host', read: (value) => (value === 'host' ? { PidMode: value } : undefined) },
  'skep.privileged': {
    expected: 'true or false',
    read: (value) => (value === 'true' ? { Privileged: true } : value === 'false' ? {} : undefined),
  },
  'skep.security-opt': {
    expected:
      'options as in docker run --security-opt, comma-separated (no-new-privileges, apparmor=PROFILE, label=type:TYPE, seccomp=unconfined, systempaths=unconfined)',
    read: list(readSecurityOptions),
  },
  'skep.shm-size': { expected: 'a size such as 64m or 1g', read: readShmSize },
}

const readersByLabel = Object.entries(readers)

/** The service labels that correspond to flags of `docker run`. */
export const containerOptionLabels: readonly string[] = Object.keys(readers).sort()

/** Parses the container options in a service's labels. @throws {SwarmError} InvalidArgument for a bad value. */
export function parseContainerOptions(labels: Labels): ContainerOptions {
  const all: ContainerOptions[] = []
  for (const [name, { expected, read }] of readersByLabel) {
    const value = labels[name]
    if (value === undefined) continue
    const options = read(value)
    if (options === undefined) {
      throw new SwarmError('InvalidArgument', `invalid label ${name}=${value}: want ${expected}`)
    }
    all.push(options)
  }
  const requests = all.flatMap(({ DeviceRequests = [] }) => DeviceRequests)
  const merged = all.reduce<ContainerOptions>((sum, options) => ({ ...sum, ...options }), {})
  return requests.length === 0 ? merged : { ...merged, DeviceRequests: requests }
}

/** Whether two sets of service labels specify the same container options. */
export function sameContainerOptions(a: Labels = {}, b: Labels = {}): boolean {
  return a === b || containerOptionLabels.every((name) => a[name] === b[name])
}

const devicePattern = /^(\/[^\s:]+)(?::(\/[^\s:]+))?(?::([rwm]{1,3}))?$/
/** A Container Device Interface (CDI) name: `vendor.com/class=name`. */
const cdiPattern = /^[a-z][\w.-]*\/[a-z][\w-]*=[\w.:-]+$/i

function readDevices(items: readonly string[]): ContainerOptions | undefined {
  const devices: DeviceMapping[] = []
  const cdiNames: string[] = []
  for (const item of items) {
    const [found, path = '', target = path, access = 'rwm'] = devicePattern.exec(item) ?? []
    if (cdiPattern.test(item)) cdiNames.push(item)
    else if (found === undefined || new Set(access).size < access.length) return undefined
    else devices.push({ PathOnHost: path, PathInContainer: target, CgroupPermissions: access })
  }
  return {
    ...(devices.length > 0 && { Devices: devices }),
    ...(cdiNames.length > 0 && {
      DeviceRequests: [{ Driver: 'cdi', Count: 0, DeviceIDs: cdiNames, Capabilities: null, Options: null }],
    }),
  }
}

/** Behaviour: docker/cli opts/gpus.go. */
function readGpus(items: readonly string[]): ContainerOptions | undefined {
  const fields = new Map<string, string>()
  for (const item of items) {
    const [key = '', ...rest] = item.split('=')
    const [name, text] = rest.length === 0 ? ['count', key] : [key, rest.join('=')]
    if (fields.has(name) || text === '') return undefined
    fields.set(name, text)
  }
  const { count, device, driver = '', capabilities, ...others } = Object.fromEntries(fields)
  const isCount = count === undefined || /^(all|[1-9]\d{0,4})$/.test(count)
  // The engine accepts either a GPU count or a list of devices, but not both.
  if (!isCount || (count !== undefined && device !== undefined) || Object.keys(others).length > 0) {
    return undefined
  }
  const request = {
    Driver: driver,
    Count: count === 'all' ? -1 : Number(count ?? (device === undefined ? 1 : 0)),
    DeviceIDs: device?.split(',') ?? null,
    Capabilities: [[...(capabilities?.split(',') ?? []), 'gpu']],
    Options: {},
  }
  return { DeviceRequests: [request] }
}

const securityPattern =
  /^(no-new-privileges(=(true|false))?|apparmor=\S+|label=(disable|(user|role|type|level):\S+)|seccomp=(unconfined|builtin))$/

function readSecurityOptions(items: readonly string[]): ContainerOptions | undefined {
  const options = items.filter((item) => item !== 'systempaths=unconfined')
  if (!options.every((option) => securityPattern.test(option))) return undefined
  return {
    ...(options.length > 0 && { SecurityOpt: options }),
    ...(options.length < items.length && { MaskedPaths: [], ReadonlyPaths: [] }),
  }
}

function readShmSize(value: string): ContainerOptions | undefined {
  // Compose files may have spaces in a size, but this label may not.
  const bytes = /\s/.test(value) ? 0 : (parseBytes(value) ?? 0)
  return bytes > 0 ? { ShmSize: bytes } : undefined
}

/** Parses a comma-separated list. An item that contains commas must be quoted. */
function list(read: (items: readonly string[]) => ContainerOptions | undefined): Reader['read'] {
  return (value) => {
    if (!/^(?:"[^"]*"|[^",]*)(?:,(?:"[^"]*"|[^",]*))*$/.test(value)) return undefined
    const items = value.matchAll(/(?<=^|,)(?:"([^"]*)"|([^",]*))/g)
    return read([...items].map(([, quoted, plain = '']) => (quoted ?? plain).trim()))
  }
}
