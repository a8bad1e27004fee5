import {
  anyText,
  duration,
  hostNames,
  listenAddress,
  matching,
  mountPaths,
  oneOf,
  percentOrOff,
  schedule,
  sizeOrOff,
  stringList,
  webUrl,
  type LabelParser,
} from './parsers.js'
import { affinityTerms } from './affinity.js'
import * as option from './container-options.js'
import { fixedAddresses, fixedMacAddresses } from './fixed-addresses.js'
import { hooks } from './hooks.js'
import { hostName, httpsUrl, redirectedNames, routes, secretName, fraction, subnets, tls } from './http.js'
import { notifyUrls } from './notify.js'
import { pinCauses } from './pins.js'
import { publishAddrs } from './publish-addr.js'
import * as simulated from './simulation.js'

export type LabelScope = 'swarm' | 'service' | 'container'

/** A `skep.*` label: a setting that Docker's specs lack. */
export interface LabelDefinition {
  /**
   * The objects that may have the label. If a service label is also allowed on the swarm, the swarm's value is the
   * default for all services.
   */
  readonly of: readonly LabelScope[]
  /**
   * Where the label takes effect.
   * - `managers`: workers need not know it.
   * - `workers`: a node that is too old for the label gets no task with it. A change keeps the running tasks.
   * - `containers`: as `workers`, but a change replaces the tasks.
   */
  readonly actsOn: 'managers' | 'workers' | 'containers'
  /** The cluster version that has added the label. Default: 1. */
  readonly since?: number
  readonly value: LabelParser<unknown>
  readonly default?: string
  /** One line of Markdown for docs/reference/labels.md. */
  readonly doc: string
  /** Set if the label gives a service a second, passive replica. See `services/active-passive.ts`. */
  readonly isActivePassive?: true
  /** Keeps a label that only Skep or a test sets out of the users' lists. */
  readonly isInternal?: true
}

export const strategies = ['spread', 'binpack', 'random'] as const

const ofSwarm = { of: ['swarm'], actsOn: 'managers' } as const
const ofService = { of: ['service'], actsOn: 'managers' } as const
const withSwarmDefault = { of: ['service', 'swarm'], actsOn: 'managers' } as const
const forWorkers = { of: ['service'], actsOn: 'workers' } as const
const ofContainer = { of: ['container'], actsOn: 'containers' } as const
const replacingTasks = { of: ['service'], actsOn: 'containers' } as const
const runOption = (flag: string) => ({ ...replacingTasks, doc: `[\`docker run --${flag}\`](containers.md)` })

/**
 * Every label of Skep. Validation, errors, version gates and docs/reference/labels.md are all derived from this table.
 */
export const labelTable = {
  'skep.access.listen': {
    ...ofSwarm,
    value: listenAddress,
    doc: 'Opens a [TLS port for users](users.md) on every manager',
  },
  'skep.access.names': {
    ...ofSwarm,
    value: hostNames,
    doc: "[Further names](users.md#the-port) in that port's certificate",
  },
  'skep.allow': {
    ...ofSwarm,
    value: option.allowedOptions,
    default: option.optionNames.filter((name) => name !== 'privileged').join(),
    doc: '[Options of `docker run` that services may use](containers.md#what-the-swarm-allows)',
  },
  'skep.disk.clean': {
    ...ofSwarm,
    value: percentOrOff,
    default: '80%',
    doc: 'The use of its disk above which a node [removes old images](../routine.md#prune)',
  },
  'skep.encrypt': {
    ...ofSwarm,
    value: oneOf('on', 'off'),
    doc: '[Encrypts all traffic between servers](../networks.md#encrypt-traffic-between-servers). Without it, a new swarm does, and a migrated or upgraded one does not',
  },
  'skep.encrypt.port': {
    ...ofSwarm,
    since: 3,
    value: oneOf('7946', '51820'),
    doc: '[Moves the encrypted traffic](networks.md#move-the-tunnel-to-another-port) to this UDP port. A new swarm uses 7946',
  },
  'skep.http.acme': {
    ...ofSwarm,
    value: httpsUrl,
    default: 'https://acme-v02.api.letsencrypt.org/directory',
    doc: 'The ACME directory of the [certificate authority](proxy.md#another-certificate-authority)',
  },
  'skep.http.check': {
    ...ofSwarm,
    value: oneOf('on', 'off'),
    default: 'on',
    doc: 'Whether the leader [checks a host name](proxy.md#certificates) before it orders a certificate',
  },
  'skep.http.email': {
    ...ofSwarm,
    value: matching(/^[\w.%+-]+@[\w.-]+$/, 'an address such as ops@example.org'),
    doc: 'A contact for [another certificate authority](proxy.md#another-certificate-authority)',
  },
  'skep.logs.limit': {
    ...ofSwarm,
    value: sizeOrOff,
    doc: 'The size of all [log files](../routine.md#prune) of one task. Without it, 100m',
  },
  'skep.notify': {
    ...ofSwarm,
    value: notifyUrls,
    doc: 'Where the swarm [sends its problems](../monitoring.md#be-notified)',
  },
  'skep.notify.heartbeat': {
    ...ofSwarm,
    value: webUrl,
    doc: 'What the swarm [calls each minute while it has no problem](../monitoring.md#hear-of-a-dead-swarm)',
  },
  'skep.remote-access': {
    ...ofSwarm,
    value: oneOf('on', 'off'),
    default: 'on',
    doc: 'Whether managers [reach containers on other nodes](cli.md#containers-on-other-nodes)',
  },
  'skep.simulated-nodes': {
    ...ofSwarm,
    value: oneOf('allow', 'refuse'),
    default: 'refuse',
    isInternal: true,
    doc: 'Whether [simulated and real nodes](simulated.md#simulated-and-real-nodes) may share the swarm',
  },
  'skep.ui.host': {
    ...ofSwarm,
    since: 3,
    value: hostName,
    doc: '[Serves the dashboard](users.md#sign-in-with-a-browser) under this name',
  },
  'skep.witness': {
    ...ofSwarm,
    since: 2,
    value: {
      ...matching(
        /^(bucket|s3:(https?:\/\/)?[\w.[\]:-]{1,255}(\/\w[\w.+-]{0,254}){1,8}\/?)$/,
        'bucket, or a URL such as s3:https://s3.example.org/votes',
      ),
      newerSpelling: /^s3:/,
    },
    doc: 'Lets the bucket of the backups, or another one, [cast the third vote](witness.md#the-bucket-as-a-witness) beside two managers',
  },

  'skep.affinity': {
    ...ofService,
    value: affinityTerms,
    doc: '[Services to run beside](placement.md#keep-services-together-or-apart)',
  },
  'skep.anti-affinity': {
    ...ofService,
    value: affinityTerms,
    doc: '[Services to keep away from](placement.md#keep-services-together-or-apart)',
  },
  'skep.placement.strategy': {
    ...withSwarmDefault,
    value: oneOf(...strategies),
    doc: '[How nodes are ranked](placement.md#spread-or-pack-tasks). Without it, as in Docker',
  },
  'skep.rebalance': {
    ...withSwarmDefault,
    value: oneOf('auto', 'off'),
    doc: '[Whether tasks move to nodes that come back](placement.md#rebalancing). Without it, they stay',
  },
  'skep.data': {
    ...ofService,
    value: mountPaths,
    doc: '[The mounts for which a task waits](volumes.md#data-or-scratch), by their paths in the container',
  },
  'skep.scratch': {
    ...ofService,
    value: mountPaths,
    doc: '[The mounts that a task can do without](volumes.md#data-or-scratch), by their paths in the container',
  },
  'skep.volume-copies': {
    ...ofService,
    value: oneOf('one', 'per-node'),
    doc: '[Whether all tasks with the same data run on one node](volumes.md#data-or-scratch)',
  },

  'skep.container-name': {
    ...forWorkers,
    value: matching(/^[\w.-]+$/, 'a name of letters, digits, dots, dashes and underscores'),
    doc: '[A name for the service in DNS, and for its container in the API](socket.md#tools-for-compose-projects)',
  },
  'skep.drain-delay': {
    ...forWorkers,
    value: duration('0s', '1h'),
    default: '0s',
    doc: '[How long a container runs on after it gets no new connections](networks.md#change-how-connections-are-spread)',
  },
  'skep.ingress': {
    ...forWorkers,
    value: oneOf('preserve', 'snat', 'local'),
    default: 'preserve',
    doc: '[How the routing mesh treats clients](networks.md#change-how-connections-are-spread)',
  },
  'skep.ip': {
    ...replacingTasks,
    since: 2,
    value: fixedAddresses,
    doc: '[The fixed addresses of the only replica](networks.md#fixed-addresses)',
  },
  'skep.lb': {
    ...forWorkers,
    value: oneOf('roundrobin', 'sourcehash'),
    default: 'roundrobin',
    doc: '[How connections are spread](networks.md#change-how-connections-are-spread)',
  },
  'skep.lb.idle': {
    ...forWorkers,
    value: duration('1s', '168h'),
    doc: '[How long an idle connection lasts](networks.md#change-how-connections-are-spread)',
  },
  'skep.mac': {
    ...replacingTasks,
    since: 3,
    value: fixedMacAddresses,
    doc: '[The fixed MAC addresses of the only replica](networks.md#fixed-addresses)',
  },
  'skep.network-mode': {
    ...replacingTasks,
    since: 2,
    value: option.namespaceOwner,
    doc: '[Runs the service in the network namespace of another](networks.md#share-the-network-of-another-service)',
  },
  'skep.publish-addr': {
    ...forWorkers,
    value: publishAddrs,
    doc: '[The addresses at which ports are published](networks.md#change-how-connections-are-spread)',
  },

  'skep.http': {
    ...replacingTasks,
    value: routes,
    doc: '[Serves the service over HTTPS](../https.md)',
  },
  'skep.http.allow': {
    ...replacingTasks,
    value: subnets,
    doc: '[The only clients that reach the site](../https.md#protect-a-site)',
  },
  'skep.http.auth': {
    ...replacingTasks,
    value: secretName,
    doc: "[The site's users and passwords](../https.md#protect-a-site)",
  },
  'skep.http.proxy': {
    ...replacingTasks,
    value: oneOf('true'),
    doc: 'The service is a [Traefik that gets the routes and certificates](proxy.md#your-own-traefik)',
  },
  'skep.http.redirect': {
    ...ofService,
    value: redirectedNames,
    doc: '[Names that redirect to the site](../https.md#redirect-other-names)',
  },
  'skep.http.tls': {
    ...ofService,
    value: tls,
    default: 'auto',
    doc: '[Where the certificate comes from](../https.md#your-own-certificate)',
  },

  'skep.api': {
    ...replacingTasks,
    value: oneOf('discover'),
    doc: '[The mounted Docker socket serves only what Traefik and Prometheus need](socket.md#a-safe-socket-for-traefik-and-prometheus)',
  },
  'skep.post-start': {
    ...replacingTasks,
    since: 2,
    value: hooks,
    doc: '[Commands that run in each container after its start](hooks.md#with-the-docker-cli)',
  },
  'skep.pre-stop': {
    ...replacingTasks,
    since: 2,
    value: hooks,
    doc: '[Commands that run in each container before its stop](hooks.md#with-the-docker-cli)',
  },
  'skep.confined': {
    ...forWorkers,
    value: oneOf('true'),
    isInternal: true,
    doc: 'Set for a deployer: [nodes check its volumes and images](users.md#what-a-deployer-may-use)',
  },
  'skep.image': {
    ...forWorkers,
    value: oneOf('local'),
    doc: '[Nodes get the image from each other](images.md#without-a-registry), not from a registry',
  },
  'skep.one-off': {
    ...ofService,
    value: matching(/^[\w-]+$/, 'the name of a service'),
    isInternal: true,
    doc: 'Set by `skep run`: the service whose [one-off task](cli.md#run-a-one-off-task) this job is',
  },
  'skep.pinned': {
    ...ofService,
    value: pinCauses,
    isInternal: true,
    doc: 'Set by `skep deploy`: why it has added a constraint. Errors about placement explain it',
  },
  'skep.pre-start': {
    ...ofService,
    since: 2,
    value: matching(/^[\w-]+$/, 'the name of a service'),
    isInternal: true,
    doc: 'Set by `skep deploy`: the service whose [`pre_start` hook](hooks.md#pre_start) this job is',
  },
  'skep.project-paths': {
    ...ofService,
    value: anyText('JSON'),
    isInternal: true,
    doc: "Set by `skep deploy`: [where the project's directories are on the node](deployments.md#deploy-from-several-machines)",
  },
  'skep.update.deadline': {
    ...ofService,
    value: duration('1s'),
    doc: '[How long an update may make no progress](deployments.md#limit-how-long-an-update-may-wait)',
  },
  'skep.update.errors': {
    ...ofService,
    value: fraction,
    doc: 'Experimental. [How many more requests a new version may fail than the old one](../updates.md#judge-an-update-by-its-traffic)',
  },

  'skep.backup': {
    ...ofService,
    value: schedule,
    doc: "[Saves the service's local data on a schedule](../backups.md#back-up-a-service), in UTC",
  },
  'skep.backup.mode': {
    ...ofService,
    value: oneOf('live', 'pause', 'stop'),
    doc: '[Whether the service pauses or stops for the last part of a backup](../backups.md#back-up-a-service). Required',
  },
  'skep.backup.paths': {
    ...ofService,
    value: mountPaths,
    default: 'all',
    doc: '[The mounts that a backup saves](../backups.md#back-up-a-dump), by their paths in the container',
  },
  'skep.backup.before': {
    ...ofService,
    value: matching(/\S/, 'a shell command'),
    doc: "[Runs in the task's container before a backup](../backups.md#back-up-a-dump)",
  },
  'skep.backup.max-stop': {
    ...ofService,
    value: duration('1s', '24h'),
    doc: '[How long a backup may halt the service](../backups.md#back-up-a-service). Without it, 10s for a pause and 10m for a stop',
  },
  'skep.drill': {
    ...ofService,
    since: 3,
    value: schedule,
    doc: "[Proves the stack's backups on a schedule](../backups.md#prove-a-backup), in UTC",
  },
  'skep.drill.check': {
    ...ofService,
    since: 3,
    value: matching(/\S/, 'a shell command'),
    doc: "[Runs in the service's container in a drill's copy](../backups.md#prove-a-backup)",
  },
  'skep.failover': {
    ...ofService,
    value: duration('1m', '24h'),
    doc: "Experimental. [Starts the service elsewhere from its last backup](../backups.md#fail-over-to-another-server), when its data's node has been down this long",
  },
  'skep.standby': {
    ...replacingTasks,
    since: 3,
    value: oneOf('postgres'),
    isActivePassive: true,
    doc: 'Experimental. [Keeps a synchronous standby on another node](../standby.md)',
  },

  'skep.cron': {
    ...ofService,
    value: schedule,
    doc: '[Runs a job on a schedule](../cron.md)',
  },
  'skep.cron.timezone': {
    ...ofService,
    value: anyText('a time zone such as Europe/Berlin'),
    default: 'UTC',
    doc: '[The time zone of the schedule](../cron.md)',
  },
  'skep.cron.overlap': {
    ...ofService,
    value: oneOf('skip', 'replace'),
    default: 'skip',
    doc: '[What happens if a run is due while another is in progress](../cron.md)',
  },
  'skep.cron.catch-up': {
    ...ofService,
    value: duration('1m'),
    default: '1h',
    doc: '[How late a run may start](../cron.md)',
  },
  'skep.cron.timeout': { ...ofService, value: duration('1s'), doc: '[How long a run may take](../cron.md)' },

  'skep.device-cgroup-rules': {
    ...runOption('device-cgroup-rule'),
    since: 2,
    value: option.deviceCgroupRules,
  },
  'skep.devices': { ...runOption('device'), value: option.devices },
  'skep.gpus': { ...runOption('gpus'), value: option.gpus },
  'skep.ipc': { ...runOption('ipc'), value: option.namespaceMode('host', 'none', 'private', 'shareable') },
  'skep.pid': { ...runOption('pid'), value: option.namespaceMode('host') },
  'skep.privileged': { ...runOption('privileged'), value: oneOf('true', 'false') },
  'skep.runtime': { ...runOption('runtime'), since: 2, value: option.runtime },
  'skep.security-opt': { ...runOption('security-opt'), value: option.securityOptions },
  'skep.shm-size': { ...runOption('shm-size'), value: option.shmSize },

  'skep.files': {
    ...ofContainer,
    value: stringList,
    isInternal: true,
    doc: 'Set by `skep deploy`: the secrets that hold [files of the project](../deploy.md#files-of-the-project)',
  },
  'skep.sim.exit': { ...ofContainer, doc: 'When a simulated container exits', value: simulated.exit },
  'skep.sim.health': { ...ofContainer, doc: 'How its health changes', value: simulated.health },
  'skep.sim.log': { ...ofContainer, doc: 'What it logs', value: simulated.log },
  'skep.sim.pull': {
    ...ofContainer,
    doc: 'How long the pull of its image takes',
    value: simulated.delayOrFailure,
  },
  'skep.sim.start': { ...ofContainer, doc: 'How long its start takes', value: simulated.delayOrFailure },
  'skep.sim.stop': { ...ofContainer, doc: 'How long its stop takes', value: duration('0s') },
} as const satisfies Readonly<Record<string, LabelDefinition>>

export type LabelName = keyof typeof labelTable
