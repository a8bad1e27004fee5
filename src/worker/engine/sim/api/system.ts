// The routes of the simulated engine for `/_ping`, `/version`, `/info`, `/events` and `/system/df`. Most values are
// fixed, and exist only because Docker's clients expect the fields.
import { Condition } from '../../../../env/condition.js'
import type { Filters } from '../../../../model/filters.js'
import { formatTime } from '../../../../model/text/time.js'
import type { EngineEvent } from '../../types.js'
import { simImageSizeBytes } from '../images.js'
import { simEngineVersion, type SimWorld } from '../world.js'
import { json, jsonLine, text, type SimResponse, type SimRequest } from './response.js'
import { containerSummary } from './container-views.js'
import { timestampMs } from './containers.js'
import { parseFilters } from './filters.js'
import * as images from './images.js'
import * as volumes from './volumes.js'

export const simApiVersion = '1.51'
export const simMinApiVersion = '1.24'

export function ping(): SimResponse {
  return text('OK')
}

export function version(): SimResponse {
  return json({
    Platform: { Name: 'Skep simulated engine' },
    Components: [
      {
        Name: 'Engine',
        Version: simEngineVersion,
        Details: { ApiVersion: simApiVersion, MinAPIVersion: simMinApiVersion, Os: 'linux', Arch: 'amd64' },
      },
    ],
    Version: simEngineVersion,
    ApiVersion: simApiVersion,
    MinAPIVersion: simMinApiVersion,
    GitCommit: '',
    GoVersion: '',
    Os: 'linux',
    Arch: 'amd64',
    KernelVersion: '',
    BuildTime: '',
  })
}

export function info(world: SimWorld): SimResponse {
  const containers = world.containers()
  const running = containers.filter(({ state }) => state === 'running').length
  const { hostname, cpus, memoryBytes, labels = [] } = world.options
  return json({
    ID: world.id,
    Containers: containers.length,
    ContainersRunning: running,
    ContainersPaused: 0,
    ContainersStopped: containers.length - running,
    Images: world.images.list().length,
    Driver: 'simulated',
    DriverStatus: [],
    Plugins: {
      Volume: ['local'],
      Network: ['bridge', 'host', 'ipvlan', 'macvlan', 'null', 'overlay'],
      Authorization: null,
      Log: ['json-file'],
    },
    MemoryLimit: true,
    SwapLimit: true,
    CpuCfsPeriod: true,
    CpuCfsQuota: true,
    CPUShares: true,
    CPUSet: true,
    PidsLimit: true,
    IPv4Forwarding: true,
    OomKillDisable: false,
    Debug: false,
    NFd: 0,
    NGoroutines: 0,
    SystemTime: formatTime(world.env.nowMs()),
    LoggingDriver: 'json-file',
    CgroupDriver: 'none',
    CgroupVersion: '2',
    NEventsListener: 0,
    KernelVersion: 'simulated',
    OperatingSystem: 'Skep simulated engine',
    OSVersion: '',
    OSType: 'linux',
    Architecture: 'x86_64',
    IndexServerAddress: 'https://index.docker.io/v1/',
    RegistryConfig: { InsecureRegistryCIDRs: [], IndexConfigs: {}, Mirrors: null },
    NCPU: Math.ceil(cpus),
    MemTotal: memoryBytes,
    GenericResources: null,
    DockerRootDir: '',
    HttpProxy: '',
    HttpsProxy: '',
    NoProxy: '',
    Name: hostname,
    Labels: labels,
    ExperimentalBuild: false,
    ServerVersion: simEngineVersion,
    Runtimes: { simulated: { path: '' } },
    DefaultRuntime: 'simulated',
    Swarm: {
      NodeID: '',
      NodeAddr: '',
      LocalNodeState: 'inactive',
      ControlAvailable: false,
      Error: '',
      RemoteManagers: null,
    },
    LiveRestoreEnabled: false,
    Isolation: '',
    InitBinary: '',
    ContainerdCommit: { ID: '' },
    RuncCommit: { ID: '' },
    InitCommit: { ID: '' },
    SecurityOptions: [],
    Warnings: ['WARNING: containers are simulated: nothing runs on this engine'],
  })
}

/** Filters such as `container=web`, which select one object. They never match events about other object types. */
const objectKeys = [
  'config',
  'container',
  'daemon',
  'image',
  'network',
  'node',
  'plugin',
  'secret',
  'service',
  'volume',
]

/** `GET /events`. Streams buffered events from `since` on, then new events until `until`, or forever. */
export function events(world: SimWorld, { query, signal }: SimRequest): SimResponse {
  const filters = parseFilters(query, [...objectKeys, 'event', 'label', 'scope', 'type'])
  const sinceMs = timestampMs(query.get('since') ?? '')
  const untilMs = timestampMs(query.get('until') ?? '')
  const passes = (event: EngineEvent) => matches(filters, event)
  // Subscribe now, so that no event is missed even if the response is read later.
  const queue: EngineEvent[] =
    sinceMs === undefined ? [] : world.events.recent().filter((event) => event.timeNano / 1e6 >= sinceMs)
  const change = new Condition()
  const off = world.events.listen((event) => {
    queue.push(event)
    change.notify()
  })
  async function* chunks(): AsyncGenerator<Buffer> {
    // The timer for `until` sets this flag. Checking the clock would not work, because a timer may fire early.
    let isOver = false
    const cancelUntil =
      untilMs === undefined
        ? undefined
        : world.env.after(Math.max(0, untilMs - world.env.nowMs()), () => {
            isOver = true
            change.notify()
          })
    try {
      while (!signal.aborted) {
        for (const event of queue.splice(0)) {
          if (untilMs !== undefined && event.timeNano / 1e6 > untilMs) return
          if (passes(event)) yield jsonLine(withLegacyFields(event))
        }
        if (isOver) return
        await change.until(() => queue.length > 0 || isOver, signal)
      }
    } finally {
      off()
      cancelUntil?.()
    }
  }
  return { status: 200, contentType: 'application/json', stream: chunks() }
}

function withLegacyFields(event: EngineEvent): object {
  if (event.Type !== 'container') return event
  return { status: event.Action, id: event.Actor.ID, from: event.Actor.Attributes['image'] ?? '', ...event }
}

function matches(filters: Filters, event: EngineEvent): boolean {
  const { Type, Action, Actor } = event
  const isActor = (type: string) => (reference: string) =>
    Type === type && (Actor.ID.startsWith(reference) || Actor.Attributes['name'] === reference)
  return (
    filters.allows('type', Type) &&
    filters.any('event', (action) => Action === action || Action.split(':')[0] === action) &&
    filters.allows('scope', 'local') &&
    objectKeys.every((type) => filters.any(type, isActor(type))) &&
    filters.selectsLabels(Actor.Attributes)
  )
}

/** `GET /system/df` */
export function diskUsage(world: SimWorld, request: SimRequest): SimResponse {
  const read = ({ body }: SimResponse): unknown => JSON.parse(body?.toString('utf8') ?? 'null')
  const plain = { ...request, query: new URLSearchParams() }
  const nowMs = world.env.nowMs()
  const volumeList = read(volumes.list(world, plain)) as { Volumes: { Name: string }[] }
  return json({
    LayersSize: world.images.list().length * simImageSizeBytes,
    Images: read(images.list(world, plain)),
    Containers: world.containers().map((container) => ({
      ...containerSummary(world, container, nowMs),
      SizeRw: 0,
      SizeRootFs: simImageSizeBytes,
    })),
    Volumes: volumeList.Volumes.map((volume) => ({
      ...volume,
      UsageData: { RefCount: world.usersOfVolume(volume.Name).length, Size: 0 },
    })),
    BuildCache: [],
    BuilderSize: 0,
  })
}
