import Type from 'typebox'
import { Shape } from '../model/validation/shape.js'
import { argv, quoteCommand } from '../model/text/shell.js'
import { call, checkShape, type Api } from '../routes/call.js'
import { nodeNetworks } from '../compose/stack/service.js'
import { tolerating } from '../client/client.js'
import type { Project } from '../compose/project.js'

/**
 * The fields that the checks read. No others are required, because some responses come from the engine, not from Skep.
 */
const objectShape = new Shape(
  Type.Object({
    Scope: Type.Optional(Type.String()),
    Driver: Type.Optional(Type.String()),
  }),
)

/**
 * A check for each kind of external object. It returns the problem and how to fix it, or undefined if the object is
 * usable.
 */
const checks = {
  async networks(api, name) {
    if (nodeNetworks.includes(name)) return undefined
    const network = await find(api, 'networks', name)
    const create = quoteCommand(argv('docker network create --driver overlay --attachable', name))
    if (network === undefined) return `network ${name} does not exist; create it with ${create}`
    if (network.Scope === 'swarm') return undefined
    const isLan = network.Driver === 'macvlan' || network.Driver === 'ipvlan'
    const again = isLan ? 'the same flags and --scope swarm' : create
    return `network ${name} belongs to one host; remove it, and create it again with ${again}`
  },
  /** Checks that an external volume exists. If it is missing, a node would silently create an empty one. */
  async volumes(api, name, mountTypes) {
    if (name.includes('{{')) return undefined
    const found = await find(api, 'volumes', name)
    if (found !== undefined) return undefined
    if (mountTypes.includes('cluster'))
      return `cluster volume ${name} does not exist; create it with ${quoteCommand(argv('docker volume create --driver PLUGIN --type mount', name))}`
    const { volumes, warnings } = await call(api, 'GET /skep/v1/volumes', {
      query: { skipSizes: true, names: [name] },
    })
    if (volumes.some((volume) => volume.name === name)) return undefined
    const unasked = warnings.length === 0 ? '' : ` (${warnings.join('; ')})`
    return `no node has volume ${name}${unasked}; create it with ${quoteCommand(argv('docker volume create', name))}`
  },
  secrets: (api, name) => whyMissing(api, 'secret', name),
  configs: (api, name) => whyMissing(api, 'config', name),
} satisfies Record<
  string,
  (api: Api, name: string, mountTypes: readonly string[]) => Promise<string | undefined>
>

/**
 * Checks that the networks, volumes, secrets and configs marked `external` exist and are usable.
 * @param isHidden whether the user may not see an object. Such an object is not checked here, because the swarm's own
 *   error tells the user which permission is missing.
 * @throws {ComposeError} for the first one that fails the check.
 */
export async function checkExternals(
  api: Api,
  { model, positions }: Project,
  isHidden: (kind: string, name: string) => boolean = () => false,
): Promise<void> {
  const mounts = Object.values(model.services).flatMap(({ volumes = [] }) => volumes)
  for (const kind of ['networks', 'volumes', 'secrets', 'configs'] as const) {
    for (const [key, { name, external }] of Object.entries(model[kind])) {
      const mountTypes = mounts.flatMap(({ type, source }) => (source === key ? type : []))
      const problem =
        external === true && !isHidden(kind.slice(0, -1), name)
          ? await checks[kind](api, name, mountTypes)
          : undefined
      if (problem !== undefined) throw positions.error(problem, [kind, key])
    }
  }
}

async function whyMissing(api: Api, kind: string, name: string): Promise<string | undefined> {
  if ((await find(api, `${kind}s`, name)) !== undefined) return undefined
  return `${kind} ${name} does not exist; create it with ${quoteCommand(argv(`docker ${kind} create`, name, 'FILE'))}`
}

function find(api: Api, kind: string, name: string) {
  const path = `/${kind}/${encodeURIComponent(name)}`
  return tolerating(
    [404],
    api.json('GET', path).then((reply) => checkShape(objectShape, `GET ${path}`, reply)),
  )
}
