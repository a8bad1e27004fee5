import { parseDuration } from '../../model/text/duration.js'
import { parseImageReference } from '../../model/images/image-reference.js'
import type { ContainerSpec, HealthConfig } from '../../model/spec/index.js'
import { stackLabel } from '../../model/stacks/stack.js'
import type { ComposeModel, HealthCheckModel, ServiceModel } from '../model.js'
import { toMounts } from './mounts.js'
import { filled, present } from './present.js'

/** Returns the container spec of a service, with the same fields as Docker's CLI would send. */
export function toContainerSpec(service: ServiceModel, model: ComposeModel): ContainerSpec {
  const { environment = {}, dns, dns_search: search, dns_opt: options } = service
  const { config: Config, file, registry: Registry } = service.credential_spec ?? {}
  const added = capabilities(service.cap_add)
  const dropped = capabilities(service.cap_drop).filter((name) => !added.includes(name))
  const dnsConfig = { Nameservers: filled(dns), Search: filled(search), Options: filled(options) }
  return present<ContainerSpec>({
    Image: withTag(service.image ?? ''),
    Labels: { ...service.labels, [stackLabel]: model.name },
    // An empty entrypoint is sent as `['']`, because an empty list would select the image's entrypoint.
    Command: service.entrypoint?.length === 0 ? [''] : (service.entrypoint ?? undefined),
    Args: filled(service.command ?? undefined),
    Hostname: service.hostname,
    Env: filled(
      Object.entries(environment)
        .map(([name, value]) => (value === null ? name : `${name}=${value}`))
        .sort(),
    ),
    Dir: service.working_dir,
    User: service.user,
    Groups: service.group_add,
    Privileges: {
      ...(service.credential_spec && { CredentialSpec: present({ Config, File: file, Registry }) }),
      NoNewPrivileges: false,
    },
    Init: service.init,
    StopSignal: service.stop_signal,
    TTY: service.tty,
    OpenStdin: service.stdin_open,
    ReadOnly: service.read_only,
    Mounts: filled(toMounts(service, model)),
    StopGracePeriod: nanos(service.stop_grace_period),
    Healthcheck: service.healthcheck === undefined ? undefined : filled(toHealthConfig(service.healthcheck)),
    Hosts: service.extra_hosts?.map((host) => host.replace(/^([^=]+)=(.+)$/, '$2 $1')),
    DNSConfig: filled(present<NonNullable<ContainerSpec['DNSConfig']>>(dnsConfig)),
    Secrets: filled(files(service, model, 'secrets').map(({ name, File }) => ({ File, SecretName: name }))),
    Configs: filled(files(service, model, 'configs').map(({ name, File }) => ({ File, ConfigName: name }))),
    Isolation: service.isolation,
    Sysctls: service.sysctls,
    CapabilityAdd: filled(added),
    CapabilityDrop: filled(dropped),
    Ulimits: filled(toUlimits(service.ulimits ?? {})),
    OomScoreAdj: service.oom_score_adj,
  })
}

export function nanos(duration: string | undefined): number | undefined {
  return duration === undefined ? undefined : parseDuration(duration)
}

function withTag(image: string): string {
  const reference = parseImageReference(image)
  if (reference === undefined) throw new Error(`invalid image ${JSON.stringify(image)}`)
  return reference.tag === undefined && reference.digest === undefined ? `${image}:latest` : image
}

function capabilities(names: readonly string[] = []): readonly string[] {
  const full = names
    .map((name) => name.toUpperCase())
    .map((name) => (name === 'ALL' ? name : `CAP_${name.replace(/^CAP_/, '')}`))
  return [...new Set(full)].sort()
}

function toHealthConfig(check: HealthCheckModel): HealthConfig {
  if (check.disable === true) return { Test: ['NONE'] }
  return present<HealthConfig>({
    Test: check.test,
    Interval: nanos(check.interval),
    Timeout: nanos(check.timeout),
    StartPeriod: nanos(check.start_period),
    StartInterval: nanos(check.start_interval),
    Retries: check.retries,
  })
}

/** Converts config or secret references, sorted so that reordering the file does not change the spec. */
function files(service: ServiceModel, model: ComposeModel, kind: 'configs' | 'secrets') {
  const { user = '', [kind]: references = [] } = service
  // A `mode` must not lock the service out of its own file. Only the image could resolve a name.
  const [ownUid = '0', ownGid = '0'] = user.split(':').map((part) => /^\d+$/.exec(part)?.[0])
  return references
    .map((reference) =>
      reference.mode === undefined ? reference : { uid: ownUid, gid: ownGid, ...reference },
    )
    .map(({ source, target, uid = '0', gid = '0', mode = '0444' }) => ({
      name: model[kind][source]?.name ?? source,
      File: { Name: target ?? source, UID: uid, GID: gid, Mode: Number.parseInt(mode, 8) },
    }))
    .sort((a, b) => (`${a.name} ${a.File.Name}` < `${b.name} ${b.File.Name}` ? -1 : 1))
}

function toUlimits(limits: NonNullable<ServiceModel['ulimits']>): NonNullable<ContainerSpec['Ulimits']> {
  return Object.entries(limits)
    .map(([name, limit]) => {
      const { soft, hard } = typeof limit === 'number' ? { soft: limit, hard: limit } : limit
      return { Name: name, Hard: hard, Soft: soft }
    })
    .sort((a, b) => (a.Name < b.Name ? -1 : 1))
}
