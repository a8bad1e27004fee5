import { hasCode, SwarmError } from '../../../model/errors.js'

/**
 * True if the error means that the container does not exist. Also checks the message, because Podman returns 500 if a
 * container is removed while it is being inspected.
 */
export const isNotFound = (error: unknown): boolean =>
  error instanceof SwarmError && (error.code === 'NotFound' || /no such container/i.test(error.message))
export const isUnavailable = (error: unknown): boolean => hasCode(error, 'Unavailable')
/** True if the container's log driver (`none`) keeps no logs. Behaviour: `docker service logs` on dockerd. */
export const isUnreadable = (error: unknown): boolean =>
  error instanceof SwarmError &&
  (error.code === 'Unimplemented' || error.message.includes('container is not logging output'))
