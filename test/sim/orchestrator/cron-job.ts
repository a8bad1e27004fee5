import { addService } from '../../../src/manager/control/services/create.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import type { Harness } from './harness.js'

/** Creates a cron job as the API does. Its ID is its name, and its image is `job`. */
export async function addCronJob(
  h: Harness,
  id: string,
  Labels: Readonly<Record<string, string>>,
  more: ServiceSpec = {},
): Promise<void> {
  const TaskTemplate = { ContainerSpec: { Image: 'job' }, ...more.TaskTemplate }
  const spec = { Name: id, Labels, Mode: { ReplicatedJob: {} }, ...more, TaskTemplate }
  await h.write((tx) => addService(tx, { id, spec }))
}
