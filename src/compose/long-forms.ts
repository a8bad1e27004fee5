// Converts the short syntax of each Compose key to its long form, such as `"8080:80"` to a mapping with `published` and
// `target`, and gives each scalar its type. Later code, such as the merging of files, then sees only one form.
import { mapValues } from '../env/own.js'
import { splitCommand } from './commands.js'
import { parsePort } from './ports.js'
import { toBoolean, toBytes, toDuration, toFileMode, toInteger, toNumber, toText } from './scalars.js'
import {
  asMapping,
  isList,
  isMapping,
  PathRules,
  asText,
  asTexts,
  type Mapping,
  type Rewrite,
  type Value,
} from './tree.js'
import { parseVolume } from './volumes.js'

function toList(value: Value): Value {
  return isList(value) ? value : [value]
}

/** Converts `[A=1, B]` to `{A: '1', B: null}`, and all values to strings. */
function toVariables(value: Value): Mapping {
  if (isMapping(value)) return mapValues(value, toText)
  const pairs = asTexts(value).map((item) => item.split(/=(.*)/s))
  return Object.fromEntries(pairs.map(([name = '', text = null]) => [name, text]))
}

/** Converts `[A=1, B]` to `{A: '1', B: ''}`, and all values to strings. */
function toLabels(value: Value): Value {
  return mapValues(toVariables(value), (item) => item ?? '')
}

/** Returns a rule that converts a list `[a, b]` to `{a: inner, b: inner}`. */
function keyed(inner: Value): Rewrite {
  return (value) => (isList(value) ? Object.fromEntries(asTexts(value).map((name) => [name, inner])) : value)
}

/** Returns a rule that converts a string `a` to `{[key]: a}`, and adds the defaults in `others`. */
function named(key: string, others: Mapping = {}): Rewrite {
  return (value) => (isMapping(value) ? { ...others, ...value } : { [key]: value, ...others })
}

function toDevice(value: Value): Value {
  if (isMapping(value)) return { target: value['source'] ?? '', permissions: 'rwm', ...value }
  if (typeof value !== 'string') return value
  const [source = '', target = source, permissions = 'rwm'] = value.split(':')
  return { source, target, permissions }
}

function toPorts(value: Value): Value {
  if (!isList(value)) return value
  return value.flatMap((port) =>
    isMapping(port) ? [{ mode: 'ingress', protocol: 'tcp', ...port }] : asTexts(port).flatMap(parsePort),
  )
}

/** Converts `extra_hosts` (`name:address`, `name=address` or a mapping) to a list of `name=address`. */
function toHosts(value: Value): Value {
  const hosts = isMapping(value)
    ? Object.entries(value).flatMap(([name, addresses]) =>
        asTexts(addresses).map((address) => [name, address]),
      )
    : asTexts(value).map((host) => {
        const [, name = '', address = ''] = /^([^=:]+)[=:](.+)$/.exec(host) ?? []
        if (name === '') throw new Error(`invalid host ${JSON.stringify(host)}: write NAME=ADDRESS`)
        return [name, address]
      })
  return hosts.map(([name = '', address = '']) => `${name}=${address.replace(/^\[(.+)\]$/, '$1')}`)
}

function toHealthTest(value: Value): Value {
  return typeof value === 'string' ? ['CMD-SHELL', value] : value
}

function toGpus(value: Value): Value {
  return value === 'all' ? [{ count: 'all' }] : value
}

function toCount(value: Value): Value {
  return value === 'all' ? -1 : toInteger(value)
}

/** Converts the version 3 syntax `external: {name: x}` to `external: true` and `name: x`. */
function toResource(value: Value): Value {
  if (!isMapping(value) || !isMapping(value['external'])) return value
  return { ...value, ...value['external'], external: true }
}

/** Assigns one rule to several paths: `prefix` followed by each of the space-separated `keys`. */
function group(rule: Rewrite, prefix: string, keys: string): Readonly<Record<string, Rewrite>> {
  return Object.fromEntries(keys.split(' ').map((key) => [`${prefix}${key}`, rule]))
}

const started = { condition: 'service_started', required: true }
const service = 'services.*.'
const deploy = `${service}deploy.`
const resources = `${deploy}resources.*.`

/** The conversion for each path in a Compose file. */
export const longForms = new PathRules<Rewrite>({
  ...group(toResource, '', 'networks.* volumes.* secrets.* configs.*'),
  ...group(toLabels, '', 'networks.*.labels volumes.*.labels secrets.*.labels configs.*.labels'),
  ...group(toLabels, '', 'networks.*.driver_opts volumes.*.driver_opts secrets.*.driver_opts'),
  ...group(toBoolean, '', 'networks.*.external volumes.*.external secrets.*.external configs.*.external'),
  ...group(toBoolean, 'networks.*.', 'internal attachable enable_ipv4 enable_ipv6'),

  ...group(
    toVariables,
    service,
    'environment logging.options build.args post_start.*.environment pre_stop.*.environment',
  ),
  ...group(
    toLabels,
    service,
    'labels annotations sysctls deploy.labels build.labels build.additional_contexts',
  ),
  ...group(toLabels, service, 'storage_opt volumes.*.volume.labels gpus.*.options networks.*.driver_opts'),
  ...group(toList, service, 'dns_search tmpfs label_file env_file build.cache_from build.no_cache_filter'),
  // An empty server typically comes from `${DNS:-}`.
  [`${service}dns`]: (value) => asTexts(value).filter((server) => server !== ''),
  ...group(splitCommand, service, 'command entrypoint post_start.*.command pre_stop.*.command'),
  ...group(toBoolean, service, 'post_start.*.privileged pre_stop.*.privileged'),
  ...group(toBoolean, `${service}pre_start.*.`, 'privileged per_replica'),
  [`${service}pre_start.*.command`]: splitCommand,
  [`${service}pre_start.*.environment`]: toVariables,
  ...group(keyed(null), service, 'networks models'),
  [`${service}depends_on`]: keyed(started),
  [`${service}env_file.*`]: named('path', { required: true }),
  [`${service}build`]: named('context'),
  ...group(toBoolean, `${service}build.`, 'no_cache privileged pull'),
  ...group(toInteger, `${service}build.`, 'ulimits.* ulimits.*.soft ulimits.*.hard'),
  [`${service}extends`]: named('service'),
  ...group(named('source'), service, 'secrets.* configs.* build.secrets.*'),
  [`${service}devices.*`]: toDevice,
  [`${service}volumes.*`]: (value) => (typeof value === 'string' ? parseVolume(value) : value),
  [`${service}ports`]: toPorts,
  ...group(toHosts, service, 'extra_hosts build.extra_hosts'),
  [`${service}healthcheck.test`]: toHealthTest,
  [`${service}gpus`]: toGpus,

  ...group(toText, service, 'expose.* group_add.* ports.*.published ports.*.host_ip user'),
  ...group(toFileMode, service, 'secrets.*.mode configs.*.mode'),
  ...group(
    toBoolean,
    service,
    'init privileged read_only stdin_open tty attach oom_kill_disable healthcheck.disable',
  ),
  ...group(
    toBoolean,
    service,
    'depends_on.*.required depends_on.*.restart volumes.*.read_only volumes.*.volume.nocopy',
  ),
  ...group(toBoolean, service, 'env_file.*.required volumes.*.bind.create_host_path'),
  ...group(toInteger, service, 'cpu_count cpu_period cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares'),
  ...group(toInteger, service, 'oom_score_adj pids_limit scale healthcheck.retries ports.*.target'),
  ...group(toInteger, service, 'ulimits.* ulimits.*.soft ulimits.*.hard'),
  [`${service}volumes.*.tmpfs.mode`]: (value) => Number(`0o${asText(toFileMode(value))}`),
  ...group(toInteger, deploy, 'replicas restart_policy.max_attempts placement.max_replicas_per_node'),
  ...group(toInteger, deploy, 'update_config.parallelism rollback_config.parallelism'),
  ...group(toNumber, deploy, 'update_config.max_failure_ratio rollback_config.max_failure_ratio'),
  ...group(toNumber, service, 'cpus cpu_percent deploy.resources.*.cpus'),
  ...group(toInteger, resources, 'pids generic_resources.*.discrete_resource_spec.value'),
  ...group(toCount, '', `${resources}devices.*.count ${service}gpus.*.count`),
  ...group(
    toBytes,
    service,
    'mem_limit mem_reservation memswap_limit mem_swappiness shm_size build.shm_size',
  ),
  ...group(toBytes, '', `${service}volumes.*.tmpfs.size ${resources}memory`),
  ...group(toDuration, service, 'stop_grace_period deploy.update_config.delay deploy.update_config.monitor'),
  ...group(toDuration, deploy, 'rollback_config.delay rollback_config.monitor'),
  ...group(toDuration, deploy, 'restart_policy.delay restart_policy.window'),
  ...group(toDuration, `${service}healthcheck.`, 'interval timeout start_period start_interval'),
})

/** Defaults for a file that `extends` names. Compose applies them before it merges or checks that file's services. */
export const extendedDefaults = new PathRules<Rewrite>({
  [`${service}depends_on.*`]: (value) => ({ ...started, ...asMapping(value) }),
})
