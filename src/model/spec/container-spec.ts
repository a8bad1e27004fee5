import { MountSchema } from './mount.js'
import {
  base64,
  example,
  flag,
  int,
  int64,
  list,
  nanoseconds,
  stringMap,
  struct,
  text,
  texts,
  uint32,
  word,
  type Spec,
} from './schema.js'

export const HealthConfigSchema = struct(
  'HealthConfig',
  {
    Test: example(
      ['CMD-SHELL', 'curl -f http://localhost/ || exit 1'],
      texts(
        'The check: `CMD` and its arguments, or `CMD-SHELL` and a command line. `NONE` disables checks. If empty, the check of the image applies.',
      ),
    ),
    Interval: nanoseconds('Time between two checks. 0 takes the value of the image, or 30 seconds.'),
    Timeout: nanoseconds(
      'Time after which a check counts as failed. 0 takes the value of the image, or 30 seconds.',
    ),
    StartPeriod: nanoseconds('Time after the start during which failed checks do not count.'),
    StartInterval: nanoseconds('Time between two checks during the start period. 0 means 5 seconds.'),
    Retries: int(
      'Number of consecutive failures that make the container unhealthy. 0 takes the value of the image, or 3.',
    ),
  },
  'How the engine checks whether a container works. Replaces the health check of the image.',
)
export type HealthConfig = Spec<typeof HealthConfigSchema>

export const CredentialSpecSchema = struct(
  'CredentialSpec',
  {
    Config: text('ID of the config that contains the credential spec.', 'always'),
    File: text('Name of a file in the `CredentialSpecs` directory of the engine’s data root.', 'always'),
    Registry: text('Name of a value in the Windows registry of the node.', 'always'),
  },
  'Where a Windows container finds its group managed service account. Set exactly one member.',
)

export const SELinuxContextSchema = struct(
  'SELinuxContext',
  {
    Disable: flag('Disables SELinux separation for the container.', 'always'),
    User: text('SELinux user.', 'always'),
    Role: text('SELinux role.', 'always'),
    Type: text('SELinux type.', 'always'),
    Level: text('SELinux level.', 'always'),
  },
  'SELinux labels of the container’s processes.',
)

export const SeccompOptsSchema = struct(
  'SeccompOpts',
  {
    Mode: word(
      ['default', 'unconfined', 'custom'],
      'Which system calls are allowed: those of the engine’s profile, all, or those of `Profile`.',
    ),
    Profile: base64('Seccomp profile, a JSON document, in base64. Only for mode `custom`.'),
  },
  'Filter for the system calls of the container.',
)

export const AppArmorOptsSchema = struct(
  'AppArmorOpts',
  { Mode: word(['default', 'disabled'], 'Whether the engine’s AppArmor profile applies.') },
  'AppArmor settings of the container.',
)

export const PrivilegesSchema = struct(
  'Privileges',
  {
    CredentialSpec: CredentialSpecSchema,
    SELinuxContext: SELinuxContextSchema,
    Seccomp: SeccompOptsSchema,
    AppArmor: AppArmorOptsSchema,
    NoNewPrivileges: flag(
      'Prevents processes from gaining privileges, for example through setuid programs.',
      'always',
    ),
  },
  'Security options of the container.',
)
export type Privileges = Spec<typeof PrivilegesSchema>

export const DNSConfigSchema = struct(
  'DNSConfig',
  {
    Nameservers: example(['9.9.9.9'], texts('IP addresses of name servers.')),
    Search: example(['example.com'], texts('Domains in which short host names are searched.')),
    Options: example(['ndots:1'], texts('Options of the resolver, as in `resolv.conf`.')),
  },
  'DNS settings of the container. Empty members take the settings of the engine.',
)

const fileOwner = {
  UID: example('0', text('User ID of the file’s owner, as text.', 'always')),
  GID: example('0', text('Group ID of the file, as text.', 'always')),
  Mode: example(292, uint32('Permission bits as a decimal number: 292 is octal 0444.', 'always')),
}

export const SecretReferenceFileTargetSchema = struct(
  'SecretReferenceFileTarget',
  {
    Name: text('Path of the file. A relative path starts at `/run/secrets`.', 'always'),
    ...fileOwner,
  },
  'The file in the container that contains the secret.',
)

export const SecretReferenceSchema = struct(
  'SecretReference',
  {
    File: SecretReferenceFileTargetSchema,
    SecretID: text('ID of the secret. Required.', 'always'),
    SecretName: text('Name of the secret. It must be the name of the secret with this ID.', 'always'),
  },
  'Gives the containers of a service access to a secret.',
)

export const ConfigReferenceFileTargetSchema = struct(
  'ConfigReferenceFileTarget',
  { Name: text('Path of the file. A relative path starts at `/`.', 'always'), ...fileOwner },
  'The file in the container that contains the config.',
)

export const ConfigReferenceRuntimeTargetSchema = struct(
  'ConfigReferenceRuntimeTarget',
  {},
  'Marks a config that the engine reads itself, such as a credential spec. It is not mounted into the container.',
)

export const ConfigReferenceSchema = struct(
  'ConfigReference',
  {
    File: ConfigReferenceFileTargetSchema,
    Runtime: ConfigReferenceRuntimeTargetSchema,
    ConfigID: text('ID of the config. Required.', 'always'),
    ConfigName: text('Name of the config. It must be the name of the config with this ID.', 'always'),
  },
  'Gives the containers of a service a config. Set either `File` or `Runtime`.',
)
export type ConfigReference = Spec<typeof ConfigReferenceSchema>

export const UlimitSchema = struct(
  'Ulimit',
  {
    Name: example('nofile', text('Name of the limit, without the prefix `RLIMIT_`.', 'always')),
    Hard: int64('Hard limit: processes cannot raise the soft limit above it. -1 means no limit.', 'always'),
    Soft: int64('Soft limit: the one that applies. -1 means no limit.', 'always'),
  },
  'A resource limit of the container’s processes, as set by `ulimit`.',
)

export const ContainerSpecSchema = struct(
  'ContainerSpec',
  {
    Image: example('nginx:1.27', text('Image of the containers, with an optional tag and digest.')),
    Labels: stringMap('Labels of the containers. They are not labels of the service.'),
    Command: texts('Replaces the entrypoint of the image: a program and its first arguments.'),
    Args: texts('Arguments of the entrypoint. Replaces the command of the image.'),
    Hostname: example(
      '{{.Service.Name}}-{{.Task.Slot}}',
      text('Host name inside the container. May contain template placeholders.'),
    ),
    Env: example(
      ['LOG_LEVEL=info'],
      texts('Environment variables as `NAME=value`. Values may contain template placeholders.'),
    ),
    Dir: text('Working directory of the command. If empty, the one of the image applies.'),
    User: example('1000:1000', text('User or UID that runs the command, and optionally `:` and a group.')),
    Groups: texts('Additional groups of the user.'),
    Privileges: PrivilegesSchema,
    Init: flag(
      'Runs an init process as PID 1, which forwards signals and reaps processes. If absent, the engine’s setting applies.',
      'pointer',
    ),
    StopSignal: example(
      'SIGTERM',
      text('Signal that asks the container to stop. If empty, the one of the image applies, or `SIGTERM`.'),
    ),
    TTY: flag('Allocates a terminal. Messages in the log then have no headers.'),
    OpenStdin: flag('Keeps the standard input open.'),
    ReadOnly: flag('Makes the root file system read-only.'),
    Mounts: list(MountSchema, 'Volumes, directories and other file systems that the containers mount.'),
    StopGracePeriod: nanoseconds(
      'Time between the stop signal and the kill. If absent, 10 seconds.',
      'pointer',
    ),
    Healthcheck: HealthConfigSchema,
    Hosts: example(['192.0.2.20 db.example.com'], texts('Lines of `/etc/hosts`: an IP address, then names.')),
    DNSConfig: DNSConfigSchema,
    Secrets: list(SecretReferenceSchema, 'Secrets that the containers can read.'),
    Configs: list(ConfigReferenceSchema, 'Configs that the containers can read.'),
    Isolation: word(['default', 'process', 'hyperv'], 'How Windows separates containers.'),
    Sysctls: example(
      { 'net.core.somaxconn': '1024' },
      stringMap('Kernel parameters in the container’s namespaces.'),
    ),
    CapabilityAdd: example(['CAP_NET_ADMIN'], texts('Linux capabilities in addition to the default ones.')),
    CapabilityDrop: example(['CAP_NET_RAW'], texts('Linux capabilities that the containers do not get.')),
    Ulimits: list(UlimitSchema, 'Resource limits of processes. They replace the engine’s defaults.'),
    OomScoreAdj: int64(
      'Preference of the kernel for killing the container when memory runs out, from -1000 (never) to 1000 (first).',
    ),
  },
  'The containers of a service.',
)
export type ContainerSpec = Spec<typeof ContainerSpecSchema>
