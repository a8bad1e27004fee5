// A user's actions on one project. The commands may call the functions of `shell.sh`.
import type { Dice } from '../../lib/fakes/dice.js'
import { ends, filesOf, hasData, imageOf, portsOf, scalars, type Project, type Service } from './project.js'

export interface Command {
  readonly line: string
  /** Written into the project's directory first. */
  readonly files?: Readonly<Record<string, string>>
}

interface Context {
  readonly dice: Dice
  readonly project: Project
  /** The service to act on. */
  readonly service: Service
  /** A new number for each action. */
  readonly release: number
}

/** Changes the project and returns the commands, or returns false if nobody would do this to that service. */
type Action = (context: Context) => readonly Command[] | false

const deploy = (project: Project, line = 'deploy'): Command => ({ line, files: filesOf(project) })
const nameOf = ({ project, service }: Context) => `${project.name}_${service.kind}`

/** Docker's CLI would wait forever for a task that has ended or has no node. */
const converges = (service: Service) =>
  !ends(service) && !service.isSpread && service.deploy['restart_policy']?.includes('none') !== true

const update = (context: Context, flags: string): Command => ({
  line: `docker service update --quiet --detach=${!converges(context.service)} ${flags} ${nameOf(context)}`,
})

/** Applies a change through the file, or in a swarm sometimes with the flags that mean the same. */
const apply = (context: Context, flags: string) => [
  context.project.rival === 'swarm' && context.dice.chance(0.6)
    ? update(context, flags)
    : deploy(context.project),
]

/** Returns a copy of the project with a mistake in one service. */
const mistaken = ({ project, service }: Context, mistake: Partial<Service>): Project => ({
  ...project,
  services: project.services.map((one) => (one === service ? { ...one, ...mistake } : one)),
})

export const actions = {
  deploy: ({ project }) => [deploy(project)],

  'release the application': ({ project, release }) => {
    for (const { kind, environment } of project.services)
      if (kind !== 'database' && kind !== 'broker') environment['RELEASE'] = String(release)
    return [deploy(project)]
  },

  'change a variable': ({ dice, project, service }) => {
    service.environment['VALUE'] = dice.pick(scalars)
    return [deploy(project)]
  },

  'change the tag': (context) => {
    context.service.tag = context.service.tag === '1' ? '2' : '1'
    return apply(context, `--image ${imageOf(context.service)}`)
  },

  'change a mounted file': ({ project, release }) => {
    const readers = project.services.filter(({ volumes }) =>
      volumes.some((mount) => mount.includes('app.conf')),
    )
    if (readers.length === 0) return false
    project.configuration = `release-${release}`
    for (const { environment } of readers) environment['RELEASE'] = String(release)
    return [deploy(project)]
  },

  'listen on another port': (context) => {
    const { project, service, release } = context
    if (service.kind !== 'site' && service.kind !== 'broker') return false
    const target = String(3000 + release)
    service.environment['PORT'] = target
    if (!('ports' in service.keys)) return apply(context, `--env-add PORT=${target}`)
    service.keys['ports'] = portsOf(project.rival, service.port, target)
    return [deploy(project)]
  },

  'add a label': (context) =>
    context.project.rival === 'swarm' && [update(context, `--label-add release=${context.release}`)],

  scale: (context) => {
    const { service } = context
    if (ends(service) || service.isSpread) return false
    const isSingle = hasData(service) || 'ports' in service.keys || 'MEMORY' in service.environment
    if (!isSingle) {
      service.replicas = service.replicas === 1 ? 2 : 1
      return apply(context, `--replicas ${service.replicas}`)
    }
    return [
      deploy(mistaken(context, { replicas: 0 })),
      { line: `until_none on_each_host containers ${service.kind}` },
      deploy(context.project),
    ]
  },

  restart: (context) => {
    if (context.project.rival === 'swarm') return [update(context, '--force')]
    const { service } = context
    return !ends(service) && [{ line: `containers ${service.kind} | xargs -r docker restart` }]
  },

  crash: ({ service }) => !ends(service) && [{ line: `on_each_host crash ${service.kind}` }],

  'remove and deploy': ({ project }) => [{ line: 'remove' }, deploy(project)],

  'start afresh': ({ dice, project, service }) =>
    hasData(service) && [
      { line: 'remove' },
      { line: `on_each_host ${dice.pick(['prune_volumes', 'remove_volumes'])}` },
      deploy(project),
    ],

  'mistype the tag': (context) => {
    const { project, service } = context
    if (project.rival === 'compose') return [deploy(mistaken(context, { tag: 'typo' })), deploy(project)]
    return converges(service) && [update(context, `--image ${imageOf(service)}-typo`), deploy(project)]
  },

  'correct a crashing release': (context) => {
    const { project, service, release } = context
    if (ends(service)) return false
    const broken = mistaken(context, { environment: { ...service.environment, BROKEN: '1' } })
    service.environment['RELEASE'] = String(release)
    // A rollback between the CLI's read and its write gives `update out of sequence`, in Docker too.
    const rollsBack = project.rival === 'swarm' && service.deploy['update_config']?.includes('rollback')
    const pause = rollsBack ? `await_rollback ${nameOf(context)}` : 'sleep 3'
    // The rivals do not wait for the crash, so their exit code says nothing.
    return [deploy(broken, `deploy; ${pause}`), deploy(project)]
  },

  'publish a port of the host': (context) => {
    const { project, service } = context
    if (project.rival === 'swarm' || !('ports' in service.keys)) return false
    const port = service.port + 1000
    const ports = portsOf(project.rival, port, service.environment['PORT'])
    return [
      { line: `restart_host_program ${port}` },
      deploy(mistaken(context, { keys: { ...service.keys, ports } })),
      { line: `restart_host_program ${port}` },
      deploy(project),
    ]
  },
} satisfies Record<string, Action>

export type ActionName = keyof typeof actions
