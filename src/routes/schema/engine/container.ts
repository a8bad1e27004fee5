import { flag, int, int64, list, stringMap, text, texts } from '../../../model/spec/schema.js'
import { responseStruct, mapOf, nullable, optional, time } from '../response.js'
import { ContainerConfigSchema } from './container-config.js'
import { EndpointSettingsSchema, portMap } from './endpoint.js'
import { HostConfigSchema } from './host-config.js'

/** Schemas of the engine's container responses. A field is required only if every supported engine sends it. */

const MountPointSchema = responseStruct(
  'MountPoint',
  {
    Type: text('Kind of mount: `bind`, `volume`, `tmpfs`, `image` or `cluster`.'),
    Name: optional(text('Name of the volume.')),
    Source: text('Path on the host.'),
    Destination: text('Path in the container.'),
    Driver: optional(text('Driver of the volume.')),
    Mode: text('Mount options, such as `z`.'),
    RW: flag('The container can write to it.'),
    Propagation: text('How mounts spread between host and container, such as `rprivate`.'),
  },
  'A mount as it is in the container.',
)

const HealthcheckResultSchema = responseStruct(
  'HealthcheckResult',
  {
    Start: time('Time when the check started.'),
    End: time('Time when the check ended.'),
    ExitCode: int('0: healthy. Other codes: unhealthy.'),
    Output: text('Output of the check.'),
  },
  'Result of one health check.',
)

const HealthSchema = responseStruct(
  'Health',
  {
    Status: text('`none`, `starting`, `healthy` or `unhealthy`.'),
    FailingStreak: int('Number of failures in a row.'),
    Log: optional(nullable(list(HealthcheckResultSchema, 'The last results.'))),
  },
  'Results of the container’s health checks.',
)

const ContainerStateSchema = responseStruct(
  'ContainerState',
  {
    Status: text('`created`, `running`, `paused`, `restarting`, `removing`, `exited` or `dead`.'),
    Running: flag('The container is running. Also true while it is paused or restarting.'),
    Paused: flag('The container is paused.'),
    Restarting: flag('The container is restarting.'),
    OOMKilled: flag('The kernel killed a process because the container ran out of memory.'),
    Dead: flag('The engine could not remove the container completely.'),
    Pid: int('ID of the main process on the host. 0 while there is none.'),
    ExitCode: int('Exit code of the last run.'),
    Error: text('Why the container could not start.'),
    StartedAt: time('Time of the last start. The year 0001 means never.'),
    FinishedAt: time('Time of the last exit. The year 0001 means never.'),
    Health: optional(nullable(HealthSchema)),
  },
  'What the container is doing.',
)

const NetworkSettingsSchema = responseStruct(
  'NetworkSettings',
  {
    SandboxID: text('ID of the network sandbox.'),
    SandboxKey: text('Path of the network namespace on the host.'),
    Ports: nullable(portMap('Exposed ports, and where they are published. `null` means not published.')),
    Networks: nullable(mapOf(EndpointSettingsSchema, 'Connections by the name of the network.')),
  },
  'The container’s networks and ports.',
)

const sizes = {
  SizeRw: optional(nullable(int64('Size of the files that the container changed or added, in bytes.'))),
  SizeRootFs: optional(nullable(int64('Size of the whole root file system, in bytes.'))),
}

export const ContainerInspectSchema = responseStruct(
  'ContainerInspect',
  {
    Id: text('ID of the container: 64 hexadecimal digits.'),
    Created: time('Time when the container was created.'),
    Path: text('The program that runs in the container.'),
    Args: nullable(texts('Arguments of the program.')),
    State: ContainerStateSchema,
    Image: text('ID of the image.'),
    ResolvConfPath: text('Path of the container’s `/etc/resolv.conf` on the host.'),
    HostnamePath: text('Path of the container’s `/etc/hostname` on the host.'),
    HostsPath: text('Path of the container’s `/etc/hosts` on the host.'),
    LogPath: nullable(text('Path of the log on the host, if the logging driver writes a file.')),
    Name: text('Name of the container, with a slash before it.'),
    RestartCount: int('Number of restarts by the restart policy.'),
    Driver: text('Storage driver.'),
    Platform: text('Operating system of the container.'),
    MountLabel: text('SELinux label of the container’s files.'),
    ProcessLabel: text('SELinux label of the container’s processes.'),
    AppArmorProfile: text('AppArmor profile.'),
    ExecIDs: nullable(texts('IDs of the commands that run in the container by `exec`.')),
    HostConfig: HostConfigSchema,
    ...sizes,
    Mounts: list(MountPointSchema, 'Mounts in the container.'),
    Config: ContainerConfigSchema,
    NetworkSettings: NetworkSettingsSchema,
  },
  'Details of a container.',
)

const PortSummarySchema = responseStruct(
  'PortSummary',
  {
    IP: optional(text('Address on the host where the port is published.')),
    PrivatePort: int('Port of the container.'),
    PublicPort: optional(int('Port on the host. Absent if the port is not published.')),
    Type: text('Protocol: `tcp`, `udp` or `sctp`.'),
  },
  'A port of a container.',
)

const HostConfigSummarySchema = responseStruct(
  'HostConfigSummary',
  {
    NetworkMode: optional(text('Network mode of the container.')),
    Annotations: optional(nullable(stringMap('Annotations of the container.'))),
  },
  'A few settings of the container’s host configuration.',
)

const NetworkSettingsSummarySchema = responseStruct(
  'NetworkSettingsSummary',
  { Networks: nullable(mapOf(EndpointSettingsSchema, 'Connections by the name of the network.')) },
  'The container’s networks.',
)

const HealthSummarySchema = responseStruct(
  'HealthSummary',
  {
    Status: optional(text('`none`, `starting`, `healthy` or `unhealthy`.')),
    FailingStreak: optional(int('Number of failures in a row.')),
  },
  'Health of the container. Since API 1.52.',
)

export const ContainerSummarySchema = responseStruct(
  'ContainerSummary',
  {
    Id: text('ID of the container: 64 hexadecimal digits.'),
    Names: nullable(texts('Names of the container, each with a slash before it.')),
    Image: text('Reference of the image that the container was created from.'),
    ImageID: text('ID of the image.'),
    Command: text('The command that runs in the container.'),
    Created: int64('Unix time when the container was created.'),
    Ports: nullable(list(PortSummarySchema, 'Exposed and published ports.')),
    ...sizes,
    Labels: nullable(stringMap('Labels of the container.')),
    State: text('`created`, `running`, `paused`, `restarting`, `exited`, `removing` or `dead`.'),
    Status: text('The state in words, such as `Up 5 minutes`.'),
    HostConfig: optional(HostConfigSummarySchema),
    NetworkSettings: nullable(NetworkSettingsSummarySchema),
    Mounts: nullable(list(MountPointSchema, 'Mounts in the container.')),
    Health: optional(nullable(HealthSummarySchema)),
  },
  'A container in a list.',
)
