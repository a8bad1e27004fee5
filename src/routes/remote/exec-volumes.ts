import { confinedLabel, refusalError } from '../../model/access/access.js'
import type { Task } from '../../model/objects.js'
import { expandContainerSpec, taskTemplateContext } from '../../model/services/template.js'
import { stackLabel } from '../../model/stacks/stack.js'
import { volumeCalls } from '../../wire/calls/volume-calls.js'
import { findVolumeFault } from '../../worker/executor/dockerd/confined-volumes.js'
import type { RequestAccess } from '../access/request-access.js'

/**
 * Checks the volumes of a task that a deployer enters, because one that existed before the task may lead to the host.
 * The node has done so before the start if a deployer wrote the spec. A volume cannot change while a container uses it.
 * @throws {SwarmError} PermissionDenied, or the errors of a call to the node.
 */
export async function checkExecVolumes(access: RequestAccess, task: Task, nodeId: string): Promise<void> {
  const { name: serviceName, labels } = task.serviceAnnotations
  if (labels[confinedLabel] !== undefined) return
  const { view } = await access.manager()
  const { Hostname: hostname = '', Platform: platform = {} } = view.nodes.get(nodeId)?.description ?? {}
  const context = taskTemplateContext(task, { id: nodeId, hostname, platform })
  const { Mounts = [] } = expandContainerSpec({ Mounts: task.spec.ContainerSpec?.Mounts ?? [] }, context)
  const mounts = Mounts.filter(({ Type, Source }) => Type?.toLowerCase() === 'volume' && Source)
  if (mounts.length === 0) return

  const request = { paths: [], skipSizes: true, names: mounts.map(({ Source = '' }) => Source) }
  const volumes = await access.getCallee(nodeId).call(volumeCalls.list, request)
  const stack = labels[stackLabel] ?? ''
  for (const { Source: source = '', ReadOnly: isReadOnly } of mounts) {
    const volume = volumes.find(({ name }) => name === source)
    const { driver = '', options = {}, stackName = stack } = volume ?? {}
    const facts = { Name: source, Driver: driver, Options: options, Labels: { [stackLabel]: stackName } }
    const fault =
      volume === undefined ? 'in a form that it does not report' : findVolumeFault(facts, stack, isReadOnly)
    if (fault === undefined) continue
    throw refusalError(access.caller.name, {
      kind: 'service',
      name: serviceName,
      field: 'TaskTemplate.ContainerSpec.Mounts',
      text: `volume ${source} exists on its node ${fault}, so only an administrator can run commands in it`,
    })
  }
}
