import { Type } from 'typebox'
import { TaskSchema } from './objects.js'
import { filtersArgument, idParams, listOrder, operation } from './operation.js'
import { logResponse, logArguments } from './services.js'

export const taskOperations = {
  list: operation({
    route: 'GET /tasks',
    role: 'discover',
    tag: 'Task',
    id: 'TaskList',
    summary: 'List tasks',
    description: `${listOrder} It includes tasks that have ended, as long as the swarm keeps them.`,
    query: {
      filters: filtersArgument(
        '`id`, `name`, `label` (of the service), `service`, `node`, `desired-state`, `runtime`',
      ),
    },
    responses: { 200: { description: 'The tasks.', schema: Type.Array(TaskSchema) } },
    errors: [400, 404, 500, 503],
  }),
  inspect: operation({
    route: 'GET /tasks/{id}',
    role: 'view',
    tag: 'Task',
    id: 'TaskInspect',
    summary: 'Inspect a task',
    description: '`Status` shows whether the task runs and, if not, why.',
    params: idParams('task'),
    responses: { 200: { description: 'The task.', schema: TaskSchema } },
    errors: [400, 404, 500, 503],
  }),
  logs: operation({
    route: 'GET /tasks/{id}/logs',
    role: 'view',
    tag: 'Task',
    id: 'TaskLogs',
    summary: 'Get the logs of a task',
    description: 'Returns what the container of the task has written. Set `stdout`, `stderr` or both.',
    params: idParams('task'),
    query: logArguments,
    responses: { 200: logResponse },
    errors: [400, 404, 500, 503],
  }),
}
