// Generates what a deployment script does to one project: commands of `docker compose`, and edits of its files.
import { Dice } from '../../lib/fakes/dice.js'
import { registryHost } from '../../lib/hosts/server.js'

/** The settings in the project's files. */
interface Checkout {
  tag: number
  release: number
  configuration: number
  hasWorker: boolean
  /** The image that the registry has as the database's `latest`. */
  latest: number
}

export interface Step {
  /** For a shell, in which `compose` is `docker compose` or `skep`. */
  readonly line: string
  /** Written into the project's directory first, if they have changed. */
  readonly files: Readonly<Record<string, string>>
}

/** Prints what a container has got. */
const report = 'echo image=$IMAGE release=$RELEASE $(cat /etc/app.conf /built 2>&-)'
const server = `trap 'exit 0' TERM; trap 'touch /data/hup' HUP; touch /data/init /external/init /anonymous/init 2>&-; ${report}; sleep 9999 & while :; do wait; done`
const command = (script: string) => JSON.stringify(['sh', '-c', script.replaceAll('$', '$$$$')])

function filesOf({ tag, release, configuration, hasWorker }: Checkout, isBuilt: boolean): Step['files'] {
  const image = `${registryHost}/tool:${tag}`
  const worker = `
  worker:
    ${isBuilt ? 'build: .' : `image: ${image}`}
    command: ${command(server)}
    volumes: [files:/files:ro]`
  return {
    'app.conf': `configuration=${configuration}\n`,
    built: `built=${release}\n`,
    Dockerfile: `FROM ${registryHost}/tool:1\nCOPY built /\n`,
    'compose.yaml': `services:
  db:
    image: ${registryHost}/\${COMPOSE_PROJECT_NAME}
    command: ${command(server)}
    volumes: [data:/data, external:/external, /anonymous]
  web:
    image: ${image}
    command: ${command(server)}
    environment: { RELEASE: ${release} }
    depends_on: [db]
    volumes: [./app.conf:/etc/app.conf:ro, files:/data]
  tool:
    profiles: [tools]
    image: ${image}
    command: ${command(`${report} >/data/own`)}
    depends_on: [db]
    volumes: [cache:/data]${hasWorker ? worker : ''}
volumes:
  data:
  files:
  cache:
  external: { external: true, name: '\${COMPOSE_PROJECT_NAME}_external' }
`,
  }
}

/** Pushes an image as the database's, and leaves the engine without that tag. */
const publish = (tag: number): string =>
  `db=${registryHost}/$SCENE; docker tag ${registryHost}/tool:${tag} $db && docker push -q $db >&2 && docker rmi $db >&2`

/** The setup of a new project, before its first command. */
export const setUp = `${publish(1)} && docker volume create \${SCENE}_external >&2`

interface Context {
  readonly dice: Dice
  readonly checkout: Checkout
  /** One of the project's servers. */
  readonly service: string
  /** That server, or nothing. */
  readonly scope: string
  /** A new name for each step. */
  readonly mark: string
  /** Returns each flag with a chance of one in three. */
  readonly some: (...flags: readonly string[]) => string
}

/** Changes the checkout and returns a line. Only what a line prints to stdout is compared. */
type Action = (context: Context) => string

const up: Action = ({ dice, scope, some }) =>
  `compose up -d --build ${some('--remove-orphans')} ${dice.chance(0.3) ? scope : ''} >&2`
const down: Action = ({ dice, service, some }) => {
  const flags = `${dice.pick(['-v', '--volumes', ''])} ${some('--remove-orphans', '-t 5')}`
  return `compose ${some('--profile tools')} down ${flags} ${dice.chance(0.4) ? service : ''} >&2`
}
const run: Action = ({ dice, mark, some }) => {
  const script = `'${report} | tee /data/${mark}; echo $A; exit ${dice.pick([0, 0, 3])}'`
  const service = dice.pick(['web', 'web', 'tool', 'db'])
  const rest = dice.pick([`${service} sh -c ${script}`, `--entrypoint sh ${service} -c ${script}`, 'tool'])
  return `compose run --rm ${some('-T', '-e A=1', '--no-deps')} ${rest}`
}

const others: readonly Action[] = [
  ({ scope }) => `compose stop ${scope} >&2`,
  ({ scope }) => `compose start ${scope} >&2`,
  ({ scope }) => `compose restart ${scope} >&2`,
  ({ scope, some }) => `compose rm -f ${some('-s', '-v')} ${scope} >&2`,
  ({ dice, scope }) => `compose kill ${dice.pick([scope, '-s HUP db'])} >&2`,
  // Compose scales the file's version.
  ({ dice }) => `compose up -d --build >&2; compose scale worker=${dice.below(3)} >&2`,
  ({ dice, service, mark }) =>
    `echo ${mark} | compose exec -T ${service} sh -c 'tee /data/${mark}; exit ${dice.pick([0, 3])}'`,
  ({ dice, mark }) => `compose cp app.conf ${dice.pick(['db', 'web'])}:/data/${mark} >&2`,
  ({ dice }) => `compose cp ${dice.pick(['db', 'web'])}:/data/init - | tar t`,
  ({ scope }) => `compose ps -q ${scope} | xargs -r docker inspect -f {{.State.Status}}`,
  ({ some }) => `compose ps --services ${some('--status running')} | sort | xargs`,
  ({ service }) => `compose logs --no-log-prefix --tail 1 ${service} | tail -1`,
  ({ checkout }) => {
    checkout.configuration++
    return 'compose restart web >&2'
  },
  ({ checkout }) => {
    checkout.latest = 3 - checkout.latest
    return `${publish(checkout.latest)} && compose pull >&2 && compose up -d --build >&2`
  },
  () => 'compose build >&2',
]

const edits: readonly ((checkout: Checkout) => unknown)[] = [
  (checkout) => (checkout.tag = 3 - checkout.tag),
  (checkout) => checkout.release++,
  (checkout) => (checkout.hasWorker = !checkout.hasWorker),
]

/** The script of one project. Each sequence goes on where the one before has ended. */
export class Script {
  readonly #checkout: Checkout = { tag: 1, release: 1, configuration: 1, hasWorker: true, latest: 1 }
  readonly #isBuilt: boolean

  /** @param isBuilt whether the worker's image comes from a Dockerfile. */
  constructor(isBuilt: boolean) {
    this.#isBuilt = isBuilt
  }

  sequence(seed: number): readonly Step[] {
    const dice = new Dice(seed)
    const checkout = this.#checkout
    const some = (...flags: readonly string[]) => flags.filter(() => dice.chance(1 / 3)).join(' ')
    const actions = [
      dice.pick([up, up, run]),
      dice.chance(0.8) ? dice.pick(others) : dice.pick([down, run]),
      dice.chance(0.6) ? down : dice.pick([run, dice.pick(others), dice.pick(others)]),
    ]
    return actions.map((action, at) => {
      if (dice.chance(0.3)) dice.pick(edits)(checkout)
      const service = dice.pick(['db', 'web', ...(checkout.hasWorker ? ['worker'] : [])])
      const scope = dice.pick([service, ''])
      const line = action({ dice, checkout, service, scope, mark: `${seed}-${at}`, some })
      return { line: line.replace(/ +/g, ' '), files: filesOf(checkout, this.#isBuilt) }
    })
  }
}
