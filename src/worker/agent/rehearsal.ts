import { errorText, SwarmError, wrongState } from '../../model/errors.js'
import { localDigestOfTask } from '../../model/local-images.js'
import { TaskError, type AssignedTask, type Controller, type Dependencies } from '../executor/interface.js'
import { DataError, type DataGuard } from '../data/guard.js'

interface Rehearsal extends Pick<Dependencies, 'requestImage'> {
  readonly controller: Controller
  readonly data: DataGuard | undefined
}

/**
 * Runs the `prepare` step of a task that will never start, and removes what it has created. See `rehearseCall`.
 * @throws {SwarmError} FailedPrecondition if this node refuses the task; Unavailable if the fault may pass by itself.
 */
export async function rehearse(
  task: AssignedTask,
  { controller, data, requestImage }: Rehearsal,
  signal: AbortSignal,
): Promise<void> {
  try {
    await data?.checkWriters(signal)
    // The leader sends a built image by itself only for the tasks in its store.
    const built = localDigestOfTask(task)
    if (built !== undefined && (await requestImage?.(built, signal)) !== true)
      throw wrongState('no node holds its image: build it and deploy again')
    await controller.prepare(signal)
  } catch (error) {
    if (!(error instanceof TaskError)) throw error
    if (error.temporary && !(error instanceof DataError))
      throw new SwarmError('Unavailable', errorText(error), { cause: error })
    throw wrongState(errorText(error), error)
  } finally {
    // The container must go even if the leader has hung up.
    await controller.remove(new AbortController().signal)
    await controller.close()
  }
}
