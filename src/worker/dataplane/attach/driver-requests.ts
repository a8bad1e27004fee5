import Type, { type Static } from 'typebox'
import { badRequest } from '../../../model/errors.js'
import { Shape } from '../../../model/validation/shape.js'

/**
 * Schemas of Docker's requests to a network driver, with only the fields that Skep reads.
 * Source: moby daemon/libnetwork/drivers/remote/api/api.go.
 */

const Id = Type.String({ minLength: 1 })
/** An optional field that also accepts null, because Go encodes a nil map or pointer as null. */
const optional = <T extends Type.TSchema>(schema: T) => Type.Optional(Type.Union([schema, Type.Null()]))
const Options = optional(Type.Record(Type.String(), Type.Unknown()))
const endpoint = { NetworkID: Id, EndpointID: Id }

export const CreateNetwork = Type.Object({ NetworkID: Id, Options })
export const GwAllocCheck = Type.Object({ Options })
export const DeleteNetwork = Type.Object({ NetworkID: Id })
export const CreateEndpoint = Type.Object({
  ...endpoint,
  Options,
  /** The addresses include the subnet's prefix length: `10.0.2.11/24`. */
  Interface: optional(
    Type.Object({
      Address: Type.Optional(Type.String()),
      AddressIPv6: Type.Optional(Type.String()),
      MacAddress: Type.Optional(Type.String()),
    }),
  ),
})
export const Join = Type.Object({ ...endpoint, SandboxKey: Id })
export const EndpointRequest = Type.Object(endpoint)
export const ProgramExternalConnectivity = Type.Object({ ...endpoint, Options })

const Port = Type.Integer({ minimum: 0, maximum: 65535 })
/** `Proto` is the IP protocol number. The host port may be any from `HostPort` to `HostPortEnd`; 0 means any port. */
const DriverPortBinding = Type.Object({
  Proto: Type.Integer(),
  Port,
  HostIP: Type.Optional(Type.String()),
  HostPort: Type.Optional(Port),
  HostPortEnd: Type.Optional(Port),
})
export type DriverPortBinding = Readonly<Static<typeof DriverPortBinding>>
export const PortBindings = Type.Array(DriverPortBinding)

/**
 * Returns a function that validates a value from the engine. It throws `SwarmError` InvalidArgument if the value does
 * not match the schema.
 */
export function createValidator<T extends Type.TSchema>(
  what: string,
  schema: T,
): (value: unknown) => Static<T> {
  const shape = new Shape(schema)
  return (value) => {
    if (shape.validate(value)) return value
    const text = `the engine sent a ${what} that Skep does not understand${shape.errors(value)}`
    throw badRequest(text)
  }
}
