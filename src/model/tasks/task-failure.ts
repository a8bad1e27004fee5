/**
 * The causes of a task's failure on which remedies depend: its node could not get the `image`, the engine could not
 * `start` the container's process, the kernel killed the container for lack of `memory`, or the container was `lost` in
 * a reboot or removed. A task that is `unhealthy` may not have ended, because `skep deploy` lets it finish its start.
 */
export const taskFailures = ['image', 'start', 'memory', 'lost', 'unhealthy'] as const
export type TaskFailure = (typeof taskFailures)[number]

/**
 * Whether a task ended before its container's process ran, so that it has no logs and has touched no data.
 * @param state as the API names it.
 */
export function neverStarted(state: string, failure: TaskFailure | undefined): boolean {
  return state === 'rejected' || failure === 'start'
}
