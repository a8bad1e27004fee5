import type { ContainerInspect } from '../../engine/responses.js'

/** Of containers that no task starts again. */
export const finishedStates: ReadonlySet<string> = new Set(['exited', 'dead', 'removing'])

/** States in which a standalone container needs its addresses. */
export const activeStates: ReadonlySet<string> = new Set(['running', 'paused', 'restarting', 'stopping'])

export const isCreated = ({ State }: ContainerInspect): boolean =>
  State.Status === 'created' || State.Status === 'configured' || State.Status === 'initialized'

/** For good, with an exit code that counts: engines show states in between, in which it is 0. */
export const hasEnded = ({ State }: ContainerInspect): boolean => !State.Running && !isInBetween(State.Status)

export const isInBetween = (status: string): boolean => ['removing', 'stopping', 'stopped'].includes(status)

export const isHealthStarting = ({ State }: ContainerInspect): boolean => State.Health?.Status === 'starting'

export const isUnhealthy = ({ State }: ContainerInspect): boolean =>
  State.Running && State.Health?.Status === 'unhealthy'

/** Also true for a check that comes from the image. */
export const hasHealthCheck = ({ Config }: ContainerInspect): boolean =>
  (Config.Healthcheck?.Test?.[0]?.toUpperCase() ?? 'NONE') !== 'NONE'
