// Validates the body of `POST /containers/create` for the simulated engine.
import Type, { type TSchema } from 'typebox'
import Value from 'typebox/value'
import { badRequest } from '../../../../model/errors.js'
import type { ContainerCreateBody } from '../../types.js'

const optional = <T extends TSchema>(schema: T) => Type.Optional(Type.Union([schema, Type.Null()]))
const byName = <T extends TSchema>(schema: T) => optional(Type.Record(Type.String(), schema))
const text = Type.Optional(Type.String())
const flag = Type.Optional(Type.Boolean())
const texts = optional(Type.Array(Type.String()))

/** The container settings that the simulated engine acts on. Other settings are just stored and echoed back. */
const CreateBodySchema = Type.Object({
  Image: Type.String({ minLength: 1 }),
  Hostname: text,
  Entrypoint: texts,
  Cmd: texts,
  Env: texts,
  Tty: flag,
  StopSignal: text,
  StopTimeout: Type.Optional(Type.Integer()),
  Labels: byName(Type.String()),
  Volumes: byName(Type.Object({})),
  Healthcheck: optional(Type.Object({ Test: texts })),
  HostConfig: optional(
    Type.Object({
      AutoRemove: flag,
      NetworkMode: text,
      Binds: texts,
      Mounts: optional(
        Type.Array(
          Type.Object({
            Type: Type.String(),
            Source: text,
            Target: Type.String(),
            VolumeOptions: optional(
              Type.Object({
                Labels: byName(Type.String()),
                DriverConfig: optional(Type.Object({ Name: text, Options: byName(Type.String()) })),
              }),
            ),
          }),
        ),
      ),
      PortBindings: byName(
        Type.Union([Type.Array(Type.Object({ HostIp: text, HostPort: text })), Type.Null()]),
      ),
    }),
  ),
  NetworkingConfig: optional(
    Type.Object({
      EndpointsConfig: byName(
        Type.Union([
          Type.Object({ Aliases: texts, IPAMConfig: optional(Type.Object({ IPv4Address: text })) }),
          Type.Null(),
        ]),
      ),
    }),
  ),
})

/** @throws {SwarmError} InvalidArgument that names the invalid field. */
export function readCreateBody(body: unknown): ContainerCreateBody {
  if (isCreateBody(body)) return body
  const [first] = Value.Errors(CreateBodySchema, body)
  const where = first?.instancePath.slice(1).replaceAll('/', '.') ?? ''
  throw badRequest(
    `the simulated engine cannot make a container of this: ${where === '' ? 'the body' : where} ${first?.message ?? ''}`,
  )
}

function isCreateBody(body: unknown): body is ContainerCreateBody {
  return Value.Check(CreateBodySchema, body)
}
