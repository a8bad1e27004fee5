/**
 * A fully resolved project, as `docker compose config` shows it: all keys have their long form, and defaults are filled
 * in. Durations (Go syntax, `1m30s`), sizes (bytes) and file modes (octal) are strings.
 */
export interface ComposeModel {
  readonly name: string
  readonly services: Named<ServiceModel>
  readonly networks: Named<NetworkModel>
  readonly volumes: Named<VolumeModel>
  readonly configs: Named<SourceModel>
  readonly secrets: Named<SourceModel>
}

export type Environment = Readonly<Record<string, string>>

export type Named<T> = Readonly<Record<string, T>>

interface ResourceModel {
  readonly name: string
  readonly external?: boolean
  readonly labels?: Environment
  readonly driver?: string
  readonly driver_opts?: Environment
}

export type VolumeModel = ResourceModel

export interface NetworkModel extends ResourceModel {
  readonly internal?: boolean
  readonly attachable?: boolean
  readonly enable_ipv4?: boolean
  readonly enable_ipv6?: boolean
  readonly ipam?: {
    readonly driver?: string
    readonly config?: readonly {
      readonly subnet?: string
      readonly gateway?: string
      readonly ip_range?: string
      readonly aux_addresses?: Environment
    }[]
  }
}

/** A config or a secret. */
export interface SourceModel extends ResourceModel {
  readonly file?: string
  readonly environment?: string
  /** The data of the config or secret: either written inline, or read from the variable named in `environment`. */
  readonly content?: string
  readonly template_driver?: string
}

/** How a service uses a config or a secret. */
export interface FileReference {
  readonly source: string
  readonly target?: string
  readonly uid?: string
  readonly gid?: string
  readonly mode?: string
}

export interface PortModel {
  readonly target: number
  readonly published?: string
  readonly host_ip?: string
  readonly protocol: string
  readonly mode: string
}

export interface MountModel {
  /**
   * Added by Skep: `project` if the source path is relative or inside the project's directory, and `home` if it starts
   * with `~`. Absent for other absolute paths.
   */
  readonly 'x-origin'?: 'project' | 'home'
  /** Set by the user: `false` mounts a read-only file of the project where it is, instead of a copy. */
  readonly 'x-ship'?: unknown
  readonly type: string
  readonly source?: string
  readonly target: string
  readonly read_only?: boolean
  readonly consistency?: string
  readonly bind?: {
    readonly propagation?: string
    readonly create_host_path?: boolean
    readonly recursive?: string
    readonly selinux?: string
  }
  readonly volume?: { readonly nocopy?: boolean; readonly subpath?: string; readonly labels?: Environment }
  readonly tmpfs?: { readonly size?: string; readonly mode?: number }
  readonly image?: { readonly subpath?: string }
}

export interface ComposeDependency {
  readonly condition: string
  readonly required: boolean
  readonly restart?: boolean
}

export interface ComposeDeviceRequest {
  readonly driver?: string
  readonly count?: number
  readonly device_ids?: readonly string[]
  readonly capabilities?: readonly string[]
  readonly options?: Environment
}

export interface ResourcesModel {
  readonly cpus?: number
  readonly memory?: string
  readonly pids?: number
  readonly devices?: readonly ComposeDeviceRequest[]
  readonly generic_resources?: readonly {
    readonly discrete_resource_spec?: { readonly kind: string; readonly value: number }
  }[]
}

export interface UpdateModel {
  readonly parallelism?: number
  readonly delay?: string
  readonly failure_action?: string
  readonly monitor?: string
  readonly max_failure_ratio?: number
  readonly order?: string
}

export interface DeployModel {
  readonly mode?: string
  readonly replicas?: number
  readonly endpoint_mode?: string
  readonly labels?: Environment
  readonly update_config?: UpdateModel
  readonly rollback_config?: UpdateModel
  readonly restart_policy?: {
    readonly condition?: string
    readonly delay?: string
    readonly max_attempts?: number
    readonly window?: string
  }
  readonly placement?: {
    readonly constraints?: readonly string[]
    readonly preferences?: readonly { readonly spread: string }[]
    readonly max_replicas_per_node?: number
  }
  readonly resources?: { readonly limits?: ResourcesModel; readonly reservations?: ResourcesModel }
}

export interface HealthCheckModel {
  readonly test?: readonly string[]
  readonly interval?: string
  readonly timeout?: string
  readonly start_period?: string
  readonly start_interval?: string
  readonly retries?: number
  readonly disable?: boolean
}

/** An entry of `pre_start`, `post_start` or `pre_stop`. */
export interface HookModel {
  /** Only in `pre_start`. */
  readonly image?: string
  readonly command?: readonly string[] | null
  readonly user?: string
  readonly privileged?: boolean
  readonly working_dir?: string
  readonly environment?: Readonly<Record<string, string | null>>
}

/** A service's `build` section, in Compose's long syntax. */
export interface BuildModel {
  /** Added by Skep: the directory against which the build's relative paths are resolved. */
  readonly 'x-directory': string
  /** An absolute path or a URL. */
  readonly context?: string
  /** Path of the Dockerfile, relative to the build context. */
  readonly dockerfile?: string
  readonly dockerfile_inline?: string
  readonly additional_contexts?: Environment
  readonly args?: Environment
  readonly cache_from?: readonly string[]
  readonly cache_to?: readonly string[]
  readonly entitlements?: readonly string[]
  /** Entries of the form `NAME=ADDRESS`. */
  readonly extra_hosts?: readonly string[]
  readonly isolation?: string
  readonly labels?: Environment
  readonly network?: string
  readonly no_cache?: boolean
  readonly no_cache_filter?: readonly string[]
  readonly platforms?: readonly string[]
  readonly privileged?: boolean
  readonly provenance?: string | boolean
  readonly pull?: boolean
  readonly sbom?: string | boolean
  readonly secrets?: readonly FileReference[]
  readonly shm_size?: string
  /** A list of `ID` or `ID=PATH`, or a mapping from ID to path. */
  readonly ssh?: readonly string[] | Readonly<Record<string, string | null>>
  readonly tags?: readonly string[]
  readonly target?: string
  readonly ulimits?: Named<number | { readonly soft: number; readonly hard: number }>
}

/** The service keys that Skep reads. A service may also have other keys of the Compose specification. */
export interface ServiceModel {
  readonly image?: string
  readonly build?: BuildModel
  readonly pull_policy?: string
  readonly provider?: object
  readonly platform?: string
  readonly profiles?: readonly string[]

  readonly command?: readonly string[] | null
  readonly entrypoint?: readonly string[] | null
  /** A value is null if the variable is listed without a value and is not set in the environment. */
  readonly environment?: Readonly<Record<string, string | null>>
  readonly env_file?: readonly {
    readonly path: string
    readonly required: boolean
    readonly format?: string
  }[]
  readonly labels?: Environment
  readonly label_file?: readonly string[]
  readonly container_name?: string
  readonly hostname?: string
  readonly domainname?: string
  readonly uts?: string
  readonly working_dir?: string
  readonly user?: string
  readonly group_add?: readonly string[]
  readonly tty?: boolean
  readonly stdin_open?: boolean
  readonly read_only?: boolean
  readonly init?: boolean
  readonly isolation?: string
  readonly stop_signal?: string
  readonly stop_grace_period?: string
  readonly pre_start?: readonly HookModel[]
  readonly post_start?: readonly HookModel[]
  readonly pre_stop?: readonly HookModel[]
  readonly healthcheck?: HealthCheckModel
  readonly logging?: { readonly driver?: string; readonly options?: Environment }
  readonly credential_spec?: { readonly config?: string; readonly file?: string; readonly registry?: string }

  readonly dns?: readonly string[]
  readonly dns_search?: readonly string[]
  readonly dns_opt?: readonly string[]
  /** Entries of the form `NAME=ADDRESS`. */
  readonly extra_hosts?: readonly string[]
  readonly networks?: Named<{
    readonly aliases?: readonly string[]
    readonly driver_opts?: Environment
    readonly ipv4_address?: string
  } | null>
  readonly network_mode?: string
  /** Entries of the form `SERVICE` or `SERVICE:ALIAS`. */
  readonly links?: readonly string[]
  readonly ports?: readonly PortModel[]
  readonly expose?: readonly string[]

  readonly volumes?: readonly MountModel[]
  /** Entries of the form `SERVICE`, `SERVICE:ro` or `container:NAME`. */
  readonly volumes_from?: readonly string[]
  readonly tmpfs?: readonly string[]
  readonly configs?: readonly FileReference[]
  readonly secrets?: readonly FileReference[]

  readonly sysctls?: Environment
  readonly cap_add?: readonly string[]
  readonly cap_drop?: readonly string[]
  readonly ulimits?: Named<number | { readonly soft: number; readonly hard: number }>
  readonly oom_score_adj?: number
  readonly cpus?: number
  /** `cpu_quota` and `cpu_period` are in microseconds. */
  readonly cpu_quota?: number
  readonly cpu_period?: number
  readonly mem_limit?: string
  readonly memswap_limit?: string
  readonly mem_swappiness?: string
  readonly mem_reservation?: string
  readonly pids_limit?: number
  readonly devices?: readonly {
    readonly source: string
    readonly target: string
    readonly permissions: string
  }[]
  readonly device_cgroup_rules?: readonly string[]
  readonly gpus?: readonly ComposeDeviceRequest[]
  readonly runtime?: string
  readonly shm_size?: string
  readonly pid?: string | null
  readonly ipc?: string
  readonly privileged?: boolean
  readonly security_opt?: readonly string[]

  readonly depends_on?: Named<ComposeDependency>
  readonly restart?: string
  readonly scale?: number
  readonly deploy?: DeployModel
}
