import { Type } from 'typebox'
import { flag, int, int64, list, struct, text, texts } from '../../../model/spec/schema.js'
import { responseStruct, nullable, optional } from '../response.js'
import { filtersArgument, operation } from '../operation.js'
import { ContainerCreateOptionsSchema } from './container-config.js'
import { ContainerInspectSchema, ContainerSummarySchema } from './container.js'
import { ContainerRestartPolicySchema, resources } from './host-config.js'
import { relayedRoutes } from './routes.js'

const ContainerCreateResultSchema = responseStruct(
  'ContainerCreateResult',
  {
    Id: text('ID of the new container.'),
    Warnings: nullable(texts('Settings that the engine ignored or changed.')),
  },
  'The new container.',
)

const ContainerUpdateOptionsSchema = struct(
  'ContainerUpdateOptions',
  { ...resources, RestartPolicy: ContainerRestartPolicySchema },
  'New limits and restart policy. Absent members stay as they are.',
)

const ContainerUpdateResultSchema = responseStruct(
  'ContainerUpdateResult',
  { Warnings: nullable(texts('Settings that the engine ignored or changed.')) },
  'The changed container.',
)

const ContainerWaitErrorSchema = responseStruct(
  'ContainerWaitError',
  { Message: optional(text('What went wrong, for people.')) },
  'The reason why the engine could not wait.',
)

const ContainerWaitResultSchema = responseStruct(
  'ContainerWaitResult',
  {
    StatusCode: int64('Exit code of the container.'),
    Error: optional(nullable(ContainerWaitErrorSchema)),
  },
  'The exit of a container.',
)

const ContainerPruneResultSchema = responseStruct(
  'ContainerPruneResult',
  {
    ContainersDeleted: nullable(texts('IDs of the deleted containers.')),
    SpaceReclaimed: int64('Freed disk space, in bytes.'),
  },
  'The containers that a prune removed.',
)

const signal = (description: string) =>
  text(`${description} A name or a number, such as \`SIGINT\` or \`2\`.`)
const grace = int('Seconds before the engine kills the container. -1 means no limit.')

/** The operations of a container's life cycle, from create to remove. */
export const containerOperations = {
  containerList: operation({
    ...relayedRoutes.listContainers,
    id: 'ContainerList',
    summary: 'List containers',
    description: 'Lists the containers of this host. For the tasks of the whole swarm, use `TaskList`.',
    query: {
      all: flag('Include containers that are not running.'),
      limit: int('Return only the newest containers, also those that are not running.'),
      size: flag('Include sizes. This is slow.'),
      filters: filtersArgument(
        '`ancestor`, `before`, `expose`, `exited`, `health`, `id`, `is-task`, `label`, `name`, `network`, `publish`, `since`, `status`, `volume`',
      ),
    },
    responses: {
      200: { description: 'The containers, newest first.', schema: list(ContainerSummarySchema) },
    },
  }),
  containerCreate: operation({
    ...relayedRoutes.createContainer,
    id: 'ContainerCreate',
    summary: 'Create a container',
    description:
      'Creates a container on this host without starting it. The image must be on the host: `ImageCreate` pulls it. To run containers on any node, create a service.',
    query: {
      name: text('Name of the container. The default is a random one.'),
      platform: text('Platform of the image: `os[/arch[/variant]]`.'),
    },
    body: ContainerCreateOptionsSchema,
    responses: { 201: { description: 'The container exists.', schema: ContainerCreateResultSchema } },
    errors: [404, 409],
  }),
  containerInspect: operation({
    ...relayedRoutes.inspectContainer,
    id: 'ContainerInspect',
    summary: 'Inspect a container',
    description: 'Returns the state, configuration, mounts and networks of a container.',
    query: { size: flag('Include sizes. This is slow.') },
    responses: { 200: { description: 'The container.', schema: ContainerInspectSchema } },
  }),
  containerStart: operation({
    ...relayedRoutes.start,
    id: 'ContainerStart',
    summary: 'Start a container',
    description: 'Starts a container that was created or has exited.',
    responses: { 204: 'The container is started.', 304: 'The container was already running.' },
    errors: [400],
  }),
  containerStop: operation({
    ...relayedRoutes.stop,
    id: 'ContainerStop',
    summary: 'Stop a container',
    description:
      'Sends the stop signal, and kills the container if it is still running after the grace period.',
    query: { signal: signal('Signal to send instead of the container’s stop signal.'), t: grace },
    responses: { 204: 'The container is stopped.', 304: 'The container was not running.' },
  }),
  containerRestart: operation({
    ...relayedRoutes.restart,
    id: 'ContainerRestart',
    summary: 'Restart a container',
    description: 'Stops the container in the same way as `ContainerStop`, and starts it again.',
    query: { signal: signal('Signal to send instead of the container’s stop signal.'), t: grace },
    responses: { 204: 'The container is running again.' },
  }),
  containerKill: operation({
    ...relayedRoutes.kill,
    id: 'ContainerKill',
    summary: 'Send a signal to a container',
    description: 'Sends a signal to the main process. The default signal ends the container at once.',
    query: { signal: signal('The signal. The default is `SIGKILL`.') },
    responses: { 204: 'The engine has sent the signal.' },
    errors: [409],
  }),
  containerPause: operation({
    route: 'POST /containers/{id}/pause',
    role: 'admin',
    id: 'ContainerPause',
    summary: 'Pause a container',
    description: 'Suspends all processes of the container until `ContainerUnpause`.',
    responses: { 204: 'The container is paused.' },
    errors: [409],
  }),
  containerUnpause: operation({
    route: 'POST /containers/{id}/unpause',
    role: 'admin',
    id: 'ContainerUnpause',
    summary: 'Resume a paused container',
    description: 'Continues the processes that `ContainerPause` suspended.',
    responses: { 204: 'The container is running again.' },
  }),
  containerWait: operation({
    route: 'POST /containers/{id}/wait',
    role: 'admin',
    id: 'ContainerWait',
    summary: 'Wait for a container',
    description:
      'Responds when the container has reached the condition. Set no timeout in the client, because this can take days.',
    query: {
      condition: Type.String({
        enum: ['not-running', 'next-exit', 'removed'],
        description: 'What to wait for. The default is `not-running`.',
      }),
    },
    responses: {
      200: { description: 'The container reached the condition.', schema: ContainerWaitResultSchema },
    },
  }),
  containerRename: operation({
    ...relayedRoutes.rename,
    id: 'ContainerRename',
    summary: 'Rename a container',
    description: 'Changes the name of a container. Its ID stays.',
    query: { name: text('The new name.') },
    required: ['name'],
    responses: { 204: 'The container has its new name.' },
    errors: [409],
  }),
  containerUpdate: operation({
    route: 'POST /containers/{id}/update',
    role: 'admin',
    id: 'ContainerUpdate',
    summary: 'Change the limits of a container',
    description:
      'Changes the resource limits and the restart policy, also while the container runs. Podman 4.3 cannot do this.',
    body: ContainerUpdateOptionsSchema,
    responses: { 200: { description: 'The limits are in force.', schema: ContainerUpdateResultSchema } },
  }),
  containerDelete: operation({
    ...relayedRoutes.removeContainer,
    id: 'ContainerDelete',
    summary: 'Remove a container',
    description: 'Removes a stopped container and the files that it wrote. Its named volumes stay.',
    query: {
      v: flag('Also remove its anonymous volumes.'),
      force: flag('Kill the container first if it is running.'),
    },
    responses: { 204: 'The container is removed.' },
    errors: [409],
  }),
  containerPrune: operation({
    route: 'POST /containers/prune',
    role: 'admin',
    id: 'ContainerPrune',
    summary: 'Remove all stopped containers',
    description: 'Removes the containers of this host that are not running.',
    query: { filters: filtersArgument('`until`, `label`, `label!`') },
    responses: { 200: { description: 'The removed containers.', schema: ContainerPruneResultSchema } },
  }),
}
