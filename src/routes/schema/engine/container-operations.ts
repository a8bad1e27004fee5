import { Type } from 'typebox'
import { int, int64, list, struct, text, texts } from '../../../model/spec/schema.js'
import { responseStruct, nullable, optional } from '../response.js'
import { filtersArgument, flagArgument, operation } from '../operation.js'
import { ContainerCreateOptionsSchema } from './container-config.js'
import { ContainerInspectSchema, ContainerSummarySchema } from './container.js'
import { ContainerRestartPolicySchema, resources } from './host-config.js'
import { containerParams as params } from './operation.js'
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
  { description: 'New limits and restart policy. Absent members stay as they are.' },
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
    tag: 'Container',
    id: 'ContainerList',
    summary: 'List containers',
    description: 'Lists the containers of this host. For the tasks of the whole swarm, use `TaskList`.',
    query: {
      all: flagArgument('Include containers that are not running.'),
      limit: int('Return only the newest containers, also those that are not running.'),
      size: flagArgument('Include sizes. This is slow.'),
      filters: filtersArgument(
        '`ancestor`, `before`, `expose`, `exited`, `health`, `id`, `is-task`, `label`, `name`, `network`, `publish`, `since`, `status`, `volume`',
      ),
    },
    responses: {
      200: { description: 'The containers, newest first.', schema: list(ContainerSummarySchema) },
    },
    errors: [400, 500],
  }),
  containerCreate: operation({
    ...relayedRoutes.createContainer,
    tag: 'Container',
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
    errors: [400, 404, 409, 500],
  }),
  containerInspect: operation({
    ...relayedRoutes.inspectContainer,
    tag: 'Container',
    id: 'ContainerInspect',
    summary: 'Inspect a container',
    description: 'Returns the state, configuration, mounts and networks of a container.',
    params,
    query: { size: flagArgument('Include sizes. This is slow.') },
    responses: { 200: { description: 'The container.', schema: ContainerInspectSchema } },
    errors: [404, 500],
  }),
  containerStart: operation({
    ...relayedRoutes.start,
    tag: 'Container',
    id: 'ContainerStart',
    summary: 'Start a container',
    description: 'Starts a container that was created or has exited.',
    params,
    responses: { 204: 'The container is started.', 304: 'The container was already running.' },
    errors: [400, 404, 500],
  }),
  containerStop: operation({
    ...relayedRoutes.stop,
    tag: 'Container',
    id: 'ContainerStop',
    summary: 'Stop a container',
    description:
      'Sends the stop signal, and kills the container if it is still running after the grace period.',
    params,
    query: { signal: signal('Signal to send instead of the container’s stop signal.'), t: grace },
    responses: { 204: 'The container is stopped.', 304: 'The container was not running.' },
    errors: [404, 500],
  }),
  containerRestart: operation({
    ...relayedRoutes.restart,
    tag: 'Container',
    id: 'ContainerRestart',
    summary: 'Restart a container',
    description: 'Stops the container in the same way as `ContainerStop`, and starts it again.',
    params,
    query: { signal: signal('Signal to send instead of the container’s stop signal.'), t: grace },
    responses: { 204: 'The container is running again.' },
    errors: [404, 500],
  }),
  containerKill: operation({
    ...relayedRoutes.kill,
    tag: 'Container',
    id: 'ContainerKill',
    summary: 'Send a signal to a container',
    description: 'Sends a signal to the main process. The default signal ends the container at once.',
    params,
    query: { signal: signal('The signal. The default is `SIGKILL`.') },
    responses: { 204: 'The engine has sent the signal.' },
    errors: [404, 409, 500],
  }),
  containerPause: operation({
    route: 'POST /containers/{id}/pause',
    role: 'admin',
    tag: 'Container',
    id: 'ContainerPause',
    summary: 'Pause a container',
    description: 'Suspends all processes of the container until `ContainerUnpause`.',
    params,
    responses: { 204: 'The container is paused.' },
    errors: [404, 409, 500],
  }),
  containerUnpause: operation({
    route: 'POST /containers/{id}/unpause',
    role: 'admin',
    tag: 'Container',
    id: 'ContainerUnpause',
    summary: 'Resume a paused container',
    description: 'Continues the processes that `ContainerPause` suspended.',
    params,
    responses: { 204: 'The container is running again.' },
    errors: [404, 500],
  }),
  containerWait: operation({
    route: 'POST /containers/{id}/wait',
    role: 'admin',
    tag: 'Container',
    id: 'ContainerWait',
    summary: 'Wait for a container',
    description:
      'Answers when the container has reached the condition. Set no timeout in the client, because this can take days.',
    params,
    query: {
      condition: Type.String({
        enum: ['not-running', 'next-exit', 'removed'],
        description: 'What to wait for. The default is `not-running`.',
      }),
    },
    responses: {
      200: { description: 'The container reached the condition.', schema: ContainerWaitResultSchema },
    },
    errors: [400, 404, 500],
  }),
  containerRename: operation({
    ...relayedRoutes.rename,
    tag: 'Container',
    id: 'ContainerRename',
    summary: 'Rename a container',
    description: 'Changes the name of a container. Its ID stays.',
    params,
    query: { name: text('The new name.') },
    required: ['name'],
    responses: { 204: 'The container has its new name.' },
    errors: [404, 409, 500],
  }),
  containerUpdate: operation({
    route: 'POST /containers/{id}/update',
    role: 'admin',
    tag: 'Container',
    id: 'ContainerUpdate',
    summary: 'Change the limits of a container',
    description:
      'Changes the resource limits and the restart policy, also while the container runs. Podman 4.3 cannot do this.',
    params,
    body: ContainerUpdateOptionsSchema,
    responses: { 200: { description: 'The limits are in force.', schema: ContainerUpdateResultSchema } },
    errors: [400, 404, 500],
  }),
  containerDelete: operation({
    ...relayedRoutes.removeContainer,
    tag: 'Container',
    id: 'ContainerDelete',
    summary: 'Remove a container',
    description: 'Removes a stopped container and the files that it wrote. Its named volumes stay.',
    params,
    query: {
      v: flagArgument('Also remove its anonymous volumes.'),
      force: flagArgument('Kill the container first if it is running.'),
    },
    responses: { 204: 'The container is removed.' },
    errors: [400, 404, 409, 500],
  }),
  containerPrune: operation({
    route: 'POST /containers/prune',
    role: 'admin',
    tag: 'Container',
    id: 'ContainerPrune',
    summary: 'Remove all stopped containers',
    description: 'Removes the containers of this host that are not running.',
    query: { filters: filtersArgument('`until`, `label`, `label!`') },
    responses: { 200: { description: 'The removed containers.', schema: ContainerPruneResultSchema } },
    errors: [400, 500],
  }),
}
