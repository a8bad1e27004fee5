import type { AssignedTask, Dependencies } from '../../../../src/worker/executor/index.js'
import type { ContainerSpec, TaskSpec } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'

/** Builds a task as the dispatcher assigns it to a node. */
export const task = (
  container: ContainerSpec,
  more: Partial<AssignedTask> = {},
  spec: Partial<TaskSpec> = {},
): AssignedTask => ({
  id: 't1',
  version: 1,
  spec: { ...spec, ContainerSpec: { Image: 'nginx', ...container } },
  serviceId: 's1',
  slot: 2,
  nodeId: 'n1',
  serviceAnnotations: { name: 'web', labels: {} },
  desiredState: TaskState.Running,
  status: { state: TaskState.Assigned, timestampMs: 0, message: '' },
  networks: [],
  ...more,
})

export const dependencies: Dependencies = {
  secret: (id) =>
    id === 'x'
      ? { name: 'x', data: Buffer.from('for {{.Service.Name}} {{env "A"}}'), templating: 'golang' }
      : undefined,
  config: () => undefined,
  node: { id: 'n1', hostname: 'host1', platform: { Architecture: 'x86_64', OS: 'linux' } },
}
