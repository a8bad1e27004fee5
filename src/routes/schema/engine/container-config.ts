import { HealthConfigSchema } from '../../../model/spec/index.js'
import { flag, int, stringMap, struct, text, texts } from '../../../model/spec/schema.js'
import { mapOf, nullable } from '../response.js'
import { NetworkingConfigSchema } from './endpoint.js'
import { HostConfigSchema } from './host-config.js'

/** Schemas of a container's configuration, for both requests and responses. Engines write `null` for empty lists. */

/** Go encodes a set as a map of empty objects. */
const setSchema = (description: string) =>
  nullable(mapOf({ type: 'object' }, `${description} Each value is an empty object.`))

/** Fields that both a container and an image can set. */
const program = {
  User: text('User and group that run the command: `user[:group]`, as names or IDs.'),
  ExposedPorts: setSchema('Ports that the container listens on, such as `80/tcp`.'),
  Env: nullable(texts('Environment variables, each `NAME=value`.')),
  Cmd: nullable(texts('The command, or the arguments of the entrypoint.')),
  Healthcheck: nullable(HealthConfigSchema),
  Volumes: setSchema('Paths in the container that are volumes.'),
  WorkingDir: text('Working directory of the command.'),
  Entrypoint: nullable(texts('Program that runs the command.')),
  Labels: nullable(stringMap('Labels, such as `{"tier": "front"}`.')),
  StopSignal: nullable(text('Signal that asks the container to stop. The default is `SIGTERM`.')),
}

export const ImageConfigSchema = struct('ImageConfig', program, 'Defaults for the containers of an image.')

const config = {
  Hostname: text('Host name of the container. The default is the beginning of its ID.'),
  Domainname: text('Domain name of the container.'),
  AttachStdin: flag('Attach to stdin.'),
  AttachStdout: flag('Attach to stdout.'),
  AttachStderr: flag('Attach to stderr.'),
  Tty: flag('Give the command a terminal. Its stdout and stderr are then one stream.'),
  OpenStdin: flag('Keep stdin open.'),
  StdinOnce: flag('Close stdin when the first attached client disconnects.'),
  Image: text('Reference or ID of the image.'),
  NetworkDisabled: nullable(flag('Run the container without a network.')),
  StopTimeout: nullable(int('Time between the stop signal and the kill, in seconds.')),
  ...program,
}

export const ContainerConfigSchema = struct(
  'ContainerConfig',
  config,
  'The part of a container’s configuration that does not depend on its host.',
)

export const ContainerCreateOptionsSchema = struct(
  'ContainerCreateOptions',
  { ...config, HostConfig: HostConfigSchema, NetworkingConfig: NetworkingConfigSchema },
  'A new container. Only `Image` is required.',
)
