import { Type } from 'typebox'
import { GenericResourceSchema } from '../../model/spec/index.js'
import { example, flag, int64, list, stringMap, text, texts } from '../../model/spec/schema.js'
import { responseStruct, mapOf, nullable, oneOf, optional, time } from './response.js'
import { SwarmInfoSchema } from './objects.js'

/** A list of name-value pairs, meant for display. */
const pairs = (description: string) => nullable(list(texts(), `${description} Each is a name and a value.`))

const PluginsInfoSchema = responseStruct(
  'PluginsInfo',
  {
    Volume: nullable(texts('Volume drivers.')),
    Network: nullable(texts('Network drivers.')),
    Authorization: nullable(texts('Plugins that decide who may use the engine.')),
    Log: nullable(texts('Log drivers.')),
  },
  'Names of the engine’s drivers and plugins.',
)

const RegistryIndexSchema = responseStruct(
  'RegistryIndex',
  {
    Name: example('docker.io', text('Host name of the registry, with its port.')),
    Mirrors: nullable(texts('URLs of its mirrors.')),
    Secure: flag('The engine requires HTTPS with a certificate that it trusts.'),
    Official: flag('The registry is Docker Hub.'),
  },
  'Settings for a registry.',
)

const RegistryConfigSchema = responseStruct(
  'RegistryConfig',
  {
    InsecureRegistryCIDRs: optional(
      nullable(texts('Subnets in CIDR notation whose registries can use HTTP or any certificate.')),
    ),
    IndexConfigs: optional(nullable(mapOf(RegistryIndexSchema, 'Settings for registries, by name.'))),
    Mirrors: optional(nullable(texts('URLs of mirrors of Docker Hub.'))),
  },
  'How the engine connects to registries.',
)

const RuntimeSchema = responseStruct(
  'Runtime',
  {
    path: optional(
      example('runc', text('Program of the runtime: a path, or a name that the engine looks up.')),
    ),
    runtimeArgs: optional(nullable(texts('Arguments of the program.'))),
    runtimeType: optional(
      example('io.containerd.runc.v2', text('Type of the runtime in containerd, instead of `path`.')),
    ),
    options: optional(
      nullable(Type.Record(Type.String(), Type.Unknown(), { description: 'Options of this type.' })),
    ),
    status: optional(nullable(stringMap('What the runtime reports about itself, such as its features.'))),
  },
  'A program that starts containers.',
)

const CommitSchema = responseStruct(
  'Commit',
  { ID: text('Version or commit of the program. May be `N/A`.') },
  'Version of a program that the engine uses.',
)

const AddressPoolSchema = responseStruct(
  'AddressPool',
  {
    Base: example('10.10.0.0/16', text('Address range in CIDR notation.')),
    Size: example(24, int64('Prefix length of the subnets.')),
  },
  'An address range from which networks of this host get their subnets.',
)

const FirewallInfoSchema = responseStruct(
  'FirewallInfo',
  {
    Driver: text('Firewall that the engine uses, such as `iptables` or `nftables`.'),
    Info: optional(pairs('Details of the firewall.')),
  },
  'How the engine filters the traffic of containers.',
)

const DeviceInfoSchema = responseStruct(
  'DeviceInfo',
  {
    Source: example('cdi', text('Driver that has found the device.')),
    ID: example('vendor.com/gpu=0', text('Name under which containers can request the device.')),
  },
  'A device that containers can use.',
)

const NRIInfoSchema = responseStruct(
  'NRIInfo',
  { Info: optional(pairs('Details of the interface.')) },
  'The Node Resource Interface, with which plugins change containers.',
)

const ContainerdNamespacesSchema = responseStruct(
  'ContainerdNamespaces',
  { Containers: text('Namespace of the containers.'), Plugins: text('Namespace of the plugins.') },
  'Names under which the engine keeps its objects in containerd.',
)

const ContainerdInfoSchema = responseStruct(
  'ContainerdInfo',
  {
    Address: optional(text('Path of the containerd socket.')),
    Namespaces: ContainerdNamespacesSchema,
  },
  'The containerd that the engine uses.',
)

/** The resource limits that the engine supports. */
const limits = {
  MemoryLimit: optional(flag('Containers can have a memory limit.')),
  SwapLimit: optional(flag('Containers can have a swap limit.')),
  CpuCfsPeriod: optional(flag('Containers can have a CPU period (`--cpu-period`).')),
  CpuCfsQuota: optional(flag('Containers can have a CPU quota (`--cpu-quota`, `--cpus`).')),
  CPUShares: optional(flag('Containers can have a CPU weight (`--cpu-shares`).')),
  CPUSet: optional(flag('Containers can be bound to certain CPUs (`--cpuset-cpus`).')),
  PidsLimit: optional(flag('Containers can have a maximum number of processes.')),
  OomKillDisable: optional(flag('Containers can be protected from being killed when memory runs out.')),
}

const host = {
  KernelVersion: text('Version of the kernel.'),
  OperatingSystem: example('Debian GNU/Linux 13 (trixie)', text('Name of the operating system.')),
  OSVersion: optional(text('Version of the operating system.')),
  OSType: text('Kind of operating system, such as `linux`.'),
  Architecture: example('x86_64', text('CPU architecture of the host.')),
  NCPU: int64('Number of CPUs.'),
  MemTotal: int64('Memory of the host in bytes.'),
  SystemTime: optional(time('Time on the host.')),
}

const proxies = {
  HttpProxy: optional(text('Proxy that the engine uses for HTTP. The password is hidden.')),
  HttpsProxy: optional(text('Proxy that the engine uses for HTTPS. The password is hidden.')),
  NoProxy: optional(text('Hosts that the engine reaches without a proxy, separated by commas.')),
}

export const SystemInfoSchema = responseStruct(
  'SystemInfo',
  {
    ID: text('ID of the engine.'),
    Containers: int64('Number of containers.'),
    ContainersRunning: int64('Number of running containers.'),
    ContainersPaused: int64('Number of paused containers.'),
    ContainersStopped: int64('Number of stopped containers.'),
    Images: int64('Number of images.'),
    Driver: text('Storage driver for images and containers.'),
    DriverStatus: optional(pairs('Details of the storage driver.')),
    Plugins: PluginsInfoSchema,
    ...limits,
    IPv4Forwarding: optional(flag('The host forwards IPv4 packets, as networks of containers require.')),
    Debug: flag('Skep or the engine logs messages for debugging.'),
    NFd: optional(int64('Number of files that the engine has open. Only while it logs for debugging.')),
    NGoroutines: optional(int64('Number of the engine’s goroutines. Only while it logs for debugging.')),
    LoggingDriver: text('Log driver of containers that do not choose one.'),
    CgroupDriver: optional(
      oneOf(['cgroupfs', 'systemd', 'none'], 'What manages the control groups of containers.'),
    ),
    CgroupVersion: optional(oneOf(['1', '2'], 'Version of the kernel’s control groups.')),
    NEventsListener: optional(int64('Number of clients that listen to the engine’s events.')),
    ...host,
    IndexServerAddress: optional(
      text('Registry that the engine searches, and that clients log in to by default.'),
    ),
    RegistryConfig: optional(nullable(RegistryConfigSchema)),
    GenericResources: optional(
      nullable(list(GenericResourceSchema, 'Resources that the engine declares, such as GPUs.')),
    ),
    DockerRootDir: text('Directory in which the engine stores its data.'),
    ...proxies,
    Name: text('Host name.'),
    Labels: texts(
      'Labels of the engine and of Skep, as `name=value`. Labels of the swarm’s node are not here.',
    ),
    ExperimentalBuild: optional(flag('Experimental features of the engine are on.')),
    ServerVersion: text('Version of the engine, or of Skep if the engine does not respond.'),
    Runtimes: optional(nullable(mapOf(RuntimeSchema, 'Runtimes that containers can use, by name.'))),
    DefaultRuntime: text('Name of the runtime of containers that do not choose one.'),
    Swarm: SwarmInfoSchema,
    LiveRestoreEnabled: optional(flag('Containers keep running while the engine is stopped.')),
    Isolation: optional(text('How Windows separates containers by default. Empty on Linux.')),
    InitBinary: optional(text('Program that runs as PID 1 in containers with an init process.')),
    ContainerdCommit: optional(CommitSchema),
    RuncCommit: optional(CommitSchema),
    InitCommit: optional(CommitSchema),
    SecurityOptions: nullable(
      example(['name=seccomp,profile=builtin'], texts('Security features of the engine that are on.')),
    ),
    ProductLicense: optional(text('License of the engine, if it reports one.')),
    DefaultAddressPools: optional(
      nullable(list(AddressPoolSchema, 'Address ranges for networks of this host, if they are configured.')),
    ),
    FirewallBackend: optional(nullable(FirewallInfoSchema)),
    CDISpecDirs: optional(
      nullable(
        texts(
          'Directories in which the engine looks for devices that follow the Container Device Interface.',
        ),
      ),
    ),
    DiscoveredDevices: optional(nullable(list(DeviceInfoSchema, 'Devices that containers can use.'))),
    NRI: optional(nullable(NRIInfoSchema)),
    Containerd: optional(nullable(ContainerdInfoSchema)),
    Warnings: nullable(texts('Problems of the engine, the host or the swarm. null if there are none.')),
  },
  'The host, its engine, and its role in the swarm. Numbers are 0 if the engine does not respond.',
)
