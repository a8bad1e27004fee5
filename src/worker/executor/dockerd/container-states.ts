import type { ContainerInspect } from '../../../client/responses.js'

/** Final states of a task's container. A task never restarts its container. */
export const finishedStates: ReadonlySet<string> = new Set(['exited', 'dead', 'removing'])

/** States in which a standalone container needs its addresses. */
export const activeStates: ReadonlySet<string> = new Set(['running', 'paused', 'restarting', 'stopping'])

export const isCreated = ({ State }: ContainerInspect): boolean =>
  State.Status === 'created' || State.Status === 'configured' || State.Status === 'initialized'

/** True once the container has stopped and its exit code is final. Transitional states show exit code 0. */
export const hasEnded = ({ State }: ContainerInspect): boolean => !State.Running && !isInBetween(State.Status)

export const isInBetween = (status: string): boolean => ['removing', 'stopping', 'stopped'].includes(status)

export const isHealthStarting = ({ State }: ContainerInspect): boolean => State.Health?.Status === 'starting'

export const isUnhealthy = ({ State }: ContainerInspect): boolean =>
  State.Running && State.Health?.Status === 'unhealthy'

/** True if the container has a health check, including one that its image defines. */
export const hasHealthCheck = ({ Config }: ContainerInspect): boolean =>
  (Config.Healthcheck?.Test?.[0]?.toUpperCase() ?? 'NONE') !== 'NONE'
