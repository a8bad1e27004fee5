import type { ContainerSpec, TaskSpec } from '../../../src/model/spec/index.js'

/** A task spec, and the body of `POST /containers/create` that it must produce. */
export interface NewerCase {
  readonly name: string
  readonly container?: ContainerSpec
  readonly template?: TaskSpec
  readonly config?: object
  readonly hostConfig?: object
  /** dockerd's result, if Skep deliberately differs. docs/contributing/container-fields.md lists these differences. */
  readonly accepted?: { readonly name: string; readonly docker: string }
}

const seccomp = '{"defaultAction":"SCMP_ACT_ALLOW"}'

/**
 * Cases for fields that the engine used in the comparison is too old to support.
 * Behaviour: moby daemon/cluster/executor/container/container.go, daemon/cluster/convert/container.go (API 1.56).
 */
export const newerCases: readonly NewerCase[] = [
  {
    name: 'privileges',
    container: {
      Privileges: {
        CredentialSpec: { Config: 'config1' },
        SELinuxContext: { Disable: true },
        Seccomp: { Mode: 'custom', Profile: Buffer.from(seccomp).toString('base64') },
        AppArmor: { Mode: 'disabled' },
        NoNewPrivileges: true,
      },
    },
    hostConfig: {
      SecurityOpt: [
        'credentialspec=config://config1',
        'label=disable',
        `seccomp=${seccomp}`,
        'apparmor=unconfined',
        'no-new-privileges=true',
      ],
    },
  },
  {
    name: 'default privileges',
    container: { Privileges: { Seccomp: { Mode: 'default' }, AppArmor: { Mode: 'default' } } },
    hostConfig: { SecurityOpt: null },
  },
  {
    name: 'no seccomp, credentials of the registry',
    container: { Privileges: { CredentialSpec: { Registry: 'r' }, Seccomp: { Mode: 'unconfined' } } },
    hostConfig: { SecurityOpt: ['credentialspec=registry://r', 'seccomp=unconfined'] },
  },
  { name: 'OOM score', container: { OomScoreAdj: -500 }, hostConfig: { OomScoreAdj: -500 } },
  {
    name: 'time between checks at the start',
    container: { Healthcheck: { StartInterval: 1e9 } },
    config: { Healthcheck: { StartInterval: 1e9 } },
  },
  {
    name: 'swap besides memory',
    template: { Resources: { Limits: { MemoryBytes: 1000 }, SwapBytes: 24, MemorySwappiness: 7 } },
    hostConfig: { Memory: 1000, MemorySwap: 1024, MemorySwappiness: 7 },
  },
  {
    name: 'no limit of swap',
    template: { Resources: { Limits: { MemoryBytes: 1000 }, SwapBytes: -1 } },
    hostConfig: { Memory: 1000, MemorySwap: -1 },
  },
  {
    name: 'no swap',
    template: { Resources: { Limits: { MemoryBytes: 1000 }, SwapBytes: 0, MemorySwappiness: 0 } },
    hostConfig: { Memory: 1000, MemorySwap: 1000, MemorySwappiness: 0 },
  },
  {
    name: 'swappiness alone',
    template: { Resources: { MemorySwappiness: 7 } },
    hostConfig: { MemorySwappiness: 7 },
    accepted: { name: 'swappiness-without-limits', docker: 'ignored' },
  },
  {
    name: 'options of a tmpfs, part of a volume',
    container: {
      Mounts: [
        {
          Type: 'tmpfs',
          Target: '/t',
          ReadOnly: true,
          TmpfsOptions: { SizeBytes: 4096, Mode: 0o1770, Options: [['exec'], ['uid', '1000']] },
        },
        { Type: 'volume', Source: 'v', Target: '/v', VolumeOptions: { Subpath: 'a/b' } },
      ],
    },
    hostConfig: {
      Mounts: [
        { Type: 'volume', Source: 'v', Target: '/v', ReadOnly: false, VolumeOptions: { Subpath: 'a/b' } },
      ],
      Tmpfs: { '/t': 'ro,size=4096,mode=1770,exec,uid=1000' },
    },
    accepted: { name: 'tmpfs-options', docker: 'only exec and noexec' },
  },
  {
    name: 'newer options of bind mounts',
    container: {
      Mounts: [
        {
          Type: 'bind',
          Source: '/a',
          Target: '/a',
          BindOptions: { CreateMountpoint: true, ReadOnlyNonRecursive: true, ReadOnlyForceRecursive: true },
        },
      ],
    },
    hostConfig: {
      Mounts: [
        {
          Type: 'bind',
          Source: '/a',
          Target: '/a',
          ReadOnly: false,
          BindOptions: { CreateMountpoint: true, ReadOnlyNonRecursive: true, ReadOnlyForceRecursive: true },
        },
      ],
    },
    accepted: { name: 'newer-bind-options', docker: 'forgotten with the service' },
  },
  {
    name: 'a mounted image',
    container: { Mounts: [{ Type: 'image', Source: 'i', Target: '/i', ImageOptions: { Subpath: 'a' } }] },
    hostConfig: {
      Mounts: [{ Type: 'image', Source: 'i', Target: '/i', ReadOnly: false, ImageOptions: { Subpath: 'a' } }],
    },
    accepted: { name: 'image-mounts', docker: 'invalid MountType: "image"' },
  },
  {
    name: 'a path out of a label',
    container: { Mounts: [{ Type: 'bind', Source: '{{index .Service.Labels "path"}}', Target: '/a' }] },
    hostConfig: { Mounts: [{ Type: 'bind', Source: '/of/label', Target: '/a', ReadOnly: false }] },
    accepted: {
      name: 'paths-from-templates',
      docker: 'invalid bind mount source, must be an absolute path: {{…}}',
    },
  },
]
