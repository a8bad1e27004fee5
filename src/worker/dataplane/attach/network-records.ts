import { dirname } from 'node:path'
import Type from 'typebox'
import type { Env } from '../../../env/env.js'
import { replaceFile } from '../../../env/io.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import { systemFiles } from '../../../env/system-files.js'
import type { DataPathNetwork } from '../../../model/networks/data-path.js'
import { Shape } from '../../../model/validation/shape.js'

export const DataPathNetworkSchema = Type.Object({
  id: Type.String({ minLength: 1 }),
  name: Type.String(),
  vxlanId: Type.Integer(),
  subnets: Type.Array(Type.Object({ subnet: Type.String(), gateway: Type.String() })),
  ingress: Type.Boolean(),
  internal: Type.Boolean(),
  encrypted: Type.Boolean(),
  mtu: Type.Optional(Type.Integer()),
})

/**
 * Why Skep created a network on the engine: to implement a swarm overlay network, or as the gateway network that
 * connects containers to the host.
 */
const PurposeSchema = Type.Union([
  Type.Object({
    kind: Type.Literal('overlay'),
    network: DataPathNetworkSchema,
    endpoint: Type.Optional(Type.Record(Type.String(), Type.String())),
  }),
  Type.Object({ kind: Type.Literal('gateway') }),
])
const purposeShape = new Shape(PurposeSchema)
export type NetworkPurpose =
  | {
      readonly kind: 'overlay'
      readonly network: DataPathNetwork
      /** Default driver options for the network's endpoints. */
      readonly endpoint?: Readonly<Record<string, string>>
    }
  | { readonly kind: 'gateway' }

const RecordsSchema = Type.Record(Type.String(), PurposeSchema)
const recordsShape = new Shape(RecordsSchema)

const purposeOption = 'skep'

/** Returns the options for creating a network on the engine, which passes them to the driver. */
export const driverOptions = (purpose: NetworkPurpose): Readonly<Record<string, string>> => ({
  [purposeOption]: JSON.stringify(purpose),
})

/** Parses the result of `driverOptions`. Returns undefined for a network that skepd did not create. */
export function parsePurpose(options: Readonly<Record<string, unknown>>): NetworkPurpose | undefined {
  const text = options[purposeOption]
  return typeof text === 'string' ? purposeShape.parse(text) : undefined
}

/**
 * Records the engine's networks that use Skep's driver, by their ID on the engine. The records are saved in a file,
 * because an engine announces each network to its driver only once.
 */
export class NetworkRecords {
  readonly #path: string
  readonly #records: Map<string, NetworkPurpose>
  readonly #saves = new SerialQueue()

  private constructor(path: string, records: Map<string, NetworkPurpose>) {
    this.#path = path
    this.#records = records
  }

  static async open(env: Env, path: string): Promise<NetworkRecords> {
    const text = systemFiles.read(path) ?? '{}'
    const records = recordsShape.parse(text)
    if (records === undefined) {
      env.log.error({ path }, 'cannot read the list of the engine’s networks; containers cannot join them')
    }
    return new NetworkRecords(path, new Map(Object.entries(records ?? {})))
  }

  get(engineId: string): NetworkPurpose | undefined {
    return this.#records.get(engineId)
  }

  /** Whether any of the engine's networks implements the swarm network with this ID. */
  backs(networkId: string): boolean {
    return [...this.#records.values()].some(
      (purpose) => purpose.kind === 'overlay' && purpose.network.id === networkId,
    )
  }

  async set(engineId: string, purpose: NetworkPurpose): Promise<void> {
    this.#records.set(engineId, purpose)
    await this.#save()
  }

  async delete(engineId: string): Promise<void> {
    if (this.#records.delete(engineId)) await this.#save()
  }

  #save(): Promise<void> {
    return this.#saves.run(async () => {
      systemFiles.makeDirectory(dirname(this.#path))
      const text = JSON.stringify(Object.fromEntries(this.#records), undefined, 2)
      await replaceFile(systemFiles, this.#path, text, 0o600)
    })
  }
}
