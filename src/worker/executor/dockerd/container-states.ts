// Predicates on the container states that Docker and Podman report. `configured`, `initialized`, `stopping` and
// `stopped` exist only on Podman.
import type { ContainerInspect } from '../../../client/responses.js'
import { defaultRetries } from '../../engine/types.js'

/** Final states of a task's container. A task never restarts its container. */
export const finishedStates: ReadonlySet<string> = new Set(['exited', 'dead', 'removing'])

/** States in which a standalone container needs its addresses. */
export const activeStates: ReadonlySet<string> = new Set(['running', 'paused', 'restarting', 'stopping'])

export const isCreated = ({ State }: ContainerInspect): boolean =>
  State.Status === 'created' || State.Status === 'configured' || State.Status === 'initialized'

/** True once the container has stopped and its exit code is final. Transitional states show exit code 0. */
export const hasEnded = ({ State }: ContainerInspect): boolean =>
  !State.Running && !isTransitionalStatus(State.Status)

export const isTransitionalStatus = (status: string): boolean =>
  ['removing', 'stopping', 'stopped'].includes(status)

/**
 * True if Docker reports the container as unhealthy although too few checks have failed. Docker does that after a
 * pause. The status stays until a check succeeds, and no event is sent if the checks keep failing. Behaviour: moby
 * container/health.go, CloseMonitorChannel.
 */
export const isHealthUnknown = ({ State: { Health }, Config }: ContainerInspect): boolean =>
  Health?.Status === 'unhealthy' &&
  (Health.FailingStreak ?? Infinity) < (Config.Healthcheck?.Retries || defaultRetries)

export const isHealthStarting = (container: ContainerInspect): boolean =>
  container.State.Health?.Status === 'starting' || isHealthUnknown(container)

export const isUnhealthy = (container: ContainerInspect): boolean =>
  container.State.Running && container.State.Health?.Status === 'unhealthy' && !isHealthUnknown(container)

/** True if the container has a health check, including one that its image defines. */
export const hasHealthCheck = ({ Config }: ContainerInspect): boolean =>
  (Config.Healthcheck?.Test?.[0]?.toUpperCase() ?? 'NONE') !== 'NONE'
