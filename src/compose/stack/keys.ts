// Lists each key of the Compose specification with how Skep treats it in a swarm, and checks a project against that
// list.
import type { ComposeModel } from '../model.js'
import { isList, isMapping, PathRules, asTexts, type Path, type Value } from '../tree.js'
import type { KeyReport, KeyRefusal } from './report.js'

/**
 * How Skep treats a key of the Compose schema.
 * - `honoured`: it has the same effect as in Compose. Nested keys have their own verdicts.
 * - `harmless`: ignoring it makes no difference to containers, so Skep does not report it.
 * - `ignored`: it only tunes how containers share a host, or describes them. Skep reports it.
 * - `refused`: the project would break or lose a protection. If `values` is set, only matching values are refused.
 */
export type KeyVerdict =
  | { readonly kind: 'honoured' | 'harmless' | 'ignored' }
  | { readonly kind: 'refused'; readonly text: string; readonly values?: RegExp }

const honoured: KeyVerdict = { kind: 'honoured' }
const harmless: KeyVerdict = { kind: 'harmless' }
const ignored: KeyVerdict = { kind: 'ignored' }

function refused(text: string, values?: RegExp): KeyVerdict {
  return { kind: 'refused', text, ...(values && { values }) }
}

/** Assigns one verdict to several paths: `prefix` followed by each of the whitespace-separated `names`. */
function keys(verdict: KeyVerdict, prefix: string, names: string): Readonly<Record<string, KeyVerdict>> {
  return Object.fromEntries(names.split(/\s+/).map((name) => [`${prefix}${name}`, verdict]))
}

const service = 'services.*.'
const deploy = `${service}deploy.`
const reservations = `${deploy}resources.reservations.`
const update = 'parallelism delay failure_action monitor max_failure_ratio order'
const deviceRequest = 'capabilities count device_ids driver'
const hook = 'command user privileged working_dir environment'
const fileReference = 'source target uid gid mode'
const source = 'name file environment external external.name labels template_driver'
const containerReference = /^(service|container):/

/**
 * How Skep treats each key in `compose-spec.json`, except those under `build`. A unit test checks that none is missing.
 */
export const verdicts: Readonly<Record<string, KeyVerdict>> = {
  ...keys(honoured, '', 'name services networks volumes secrets configs include'),
  ...keys(honoured, 'include.*.', 'path env_file project_directory'),
  ...keys(harmless, '', 'version models'),

  ...keys(
    honoured,
    service,
    `build cap_add cap_drop command configs container_name cpu_period cpu_quota cpus credential_spec depends_on deploy
    device_cgroup_rules devices dns dns_opt dns_search domainname entrypoint env_file environment extends extra_hosts gpus group_add
    healthcheck hostname image init isolation label_file labels links logging mem_limit mem_reservation mem_swappiness
    memswap_limit networks oom_score_adj pids_limit platform ports privileged profiles read_only runtime scale secrets
    pull_policy shm_size stdin_open stop_grace_period stop_signal sysctls tmpfs tty ulimits user uts volumes working_dir`,
  ),
  ...keys(honoured, `${service}configs.*.`, fileReference),
  ...keys(honoured, `${service}secrets.*.`, fileReference),
  ...keys(honoured, `${service}credential_spec.`, 'config file registry'),
  ...keys(honoured, `${service}depends_on.*.`, 'condition required restart'),
  ...keys(honoured, `${service}devices.*.`, 'source target permissions'),
  ...keys(honoured, `${service}env_file.*.`, 'path format required'),
  ...keys(honoured, `${service}extends.`, 'service file'),
  ...keys(honoured, `${service}gpus.*.`, deviceRequest),
  ...keys(
    honoured,
    `${service}healthcheck.`,
    'disable interval retries test timeout start_period start_interval',
  ),
  ...keys(honoured, service, 'pre_start post_start pre_stop'),
  ...keys(honoured, `${service}pre_start.*.`, `${hook} image`),
  ...keys(honoured, `${service}post_start.*.`, hook),
  ...keys(honoured, `${service}pre_stop.*.`, hook),
  ...keys(honoured, `${service}logging.`, 'driver options'),
  ...keys(honoured, `${service}networks.*.`, 'aliases driver_opts ipv4_address'),
  ...keys(honoured, `${service}ports.*.`, 'mode host_ip target published protocol'),
  ...keys(honoured, `${service}ulimits.*.`, 'hard soft'),
  ...keys(
    honoured,
    `${service}volumes.*.`,
    `source target read_only bind bind.propagation bind.create_host_path bind.recursive
    volume volume.labels volume.nocopy volume.subpath tmpfs tmpfs.size tmpfs.mode image image.subpath`,
  ),
  ...keys(
    honoured,
    deploy,
    `mode endpoint_mode replicas labels update_config rollback_config restart_policy placement placement.constraints
    placement.preferences placement.preferences.*.spread placement.max_replicas_per_node
    resources resources.limits resources.limits.cpus resources.limits.memory resources.limits.pids resources.reservations`,
  ),
  ...keys(honoured, `${deploy}update_config.`, update),
  ...keys(honoured, `${deploy}rollback_config.`, update),
  ...keys(honoured, `${deploy}restart_policy.`, 'condition delay max_attempts window'),
  ...keys(honoured, reservations, 'cpus memory devices generic_resources'),
  ...keys(honoured, `${reservations}devices.*.`, deviceRequest),
  ...keys(
    honoured,
    `${reservations}generic_resources.*.`,
    'discrete_resource_spec discrete_resource_spec.kind discrete_resource_spec.value',
  ),
  ...keys(
    honoured,
    'networks.*.',
    `name driver_opts external external.name internal attachable enable_ipv4 enable_ipv6 labels ipam ipam.driver
    ipam.config ipam.config.*.subnet ipam.config.*.ip_range ipam.config.*.gateway ipam.config.*.aux_addresses`,
  ),
  ...keys(honoured, service, 'expose'),
  ...keys(honoured, 'volumes.*.', 'name driver driver_opts external external.name labels'),
  ...keys(honoured, 'secrets.*.', `${source} driver driver_opts`),
  ...keys(honoured, 'configs.*.', `${source} content`),

  // Safe to ignore: on Linux, `docker compose up` either ignores these keys too or uses them only for its own output.
  ...keys(
    harmless,
    service,
    'attach cpu_count cpu_percent develop ports.*.name ports.*.app_protocol volumes.*.consistency',
  ),
  ...keys(
    ignored,
    service,
    `annotations blkio_config cgroup_parent cpu_shares cpuset oom_kill_disable pull_refresh_after
    storage_opt userns_mode networks.*.priority networks.*.gw_priority volumes.*.bind.selinux`,
  ),
  'networks.*.ipam.options': ignored,

  [`${service}network_mode`]: refused(
    'a swarm cannot find one container; make it a service of this project, and use `service:NAME`',
    /^container:/,
  ),
  ...keys(
    refused(
      'tasks of a swarm cannot share a namespace with one container; use `host`, or put both programs into one image',
      containerReference,
    ),
    service,
    'ipc pid',
  ),
  [`${service}volumes_from`]: refused(
    'a swarm cannot find the volumes of one container; mount them by their names',
    /^container:/,
  ),
  [`${service}external_links`]: refused(
    'a swarm has no links; remove it, and give the other container the alias in a network that both use',
    /^([^:]+):(?!\1$)/,
  ),
  [`${service}restart`]: refused(
    'unknown policy; use no, always, unless-stopped or on-failure',
    /^(?!(no|always|unless-stopped|on-failure(:\d+)?|)$)/,
  ),
  [`${service}security_opt`]: refused(
    "a swarm cannot send a seccomp profile to its nodes; use seccomp=unconfined, or the engine's seccomp-profile setting",
    /^seccomp[:=](?!(unconfined|builtin)$)/,
  ),
  [`${service}cgroup`]: refused(
    "a swarm uses the cgroup namespace that each engine chooses; remove it, and use the engine's default-cgroupns-mode setting",
    /^host$/,
  ),
  [`${service}volumes.*.type`]: refused('only Windows has named pipes; remove the mount', /^npipe$/),
  ...keys(
    refused('a swarm cannot reserve real-time CPU; remove it'),
    service,
    'cpu_rt_period cpu_rt_runtime',
  ),
  ...keys(
    refused('a swarm passes no options to the driver of a device; remove them'),
    '',
    `${service}gpus.*.options ${reservations}devices.*.options`,
  ),
  ...keys(
    refused("a swarm can fix only an IPv4 address; remove it, and use ipv4_address or the service's name"),
    service,
    'mac_address networks.*.mac_address networks.*.ipv6_address networks.*.link_local_ips',
  ),
  [`${service}networks.*.interface_name`]: refused('a swarm names the interfaces itself; remove it'),
  ...keys(
    refused('only Docker Compose can start this; run it as a service with an image, or outside the stack'),
    service,
    'provider models',
  ),
  [`${service}pre_start.*.per_replica`]: refused(
    'a hook runs once for all replicas, as in Compose; remove it, or move the command into the entrypoint',
    /^true$/,
  ),
  [`${service}use_api_socket`]: refused(
    'a swarm gives containers no registry logins; mount /var/run/docker.sock under `volumes`',
    /^true$/,
  ),
  'networks.*.driver': refused(
    'nodes would give out the same addresses; create the network with --scope swarm and --config-from, and mark it `external: true`',
    /^ipvlan$/,
  ),
}

const rules = new PathRules(verdicts)

/** Reports the keys of a project that a swarm ignores, and returns those that it refuses. */
export function checkKeys(model: ComposeModel, report: KeyReport): readonly KeyRefusal[] {
  const refusals: KeyRefusal[] = []
  const visit = (value: Value, path: Path): void => {
    const verdict = rules.at(path)
    if (value === null || value === '' || (typeof value === 'object' && Object.keys(value).length === 0))
      return
    if (verdict?.kind === 'ignored') report.note(path)
    if (verdict?.kind === 'refused') {
      const { text, values } = verdict
      if (values === undefined || asTexts(value).some((text) => values.test(text)))
        refusals.push({ path, text })
    }
    if (verdict !== undefined && verdict.kind !== 'honoured') return
    if (isList(value) || isMapping(value))
      for (const [key, inner] of Object.entries(value)) visit(inner, [...path, key])
  }
  // At runtime, the model has all keys of the Compose files, including those that its type omits.
  const tree: unknown = model
  visit(tree as Value, [])
  return refusals
}
