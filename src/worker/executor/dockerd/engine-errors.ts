import { SwarmError } from '../../../model/errors.js'
import { TaskError } from '../interface.js'
import { destroyedText } from '../task-errors.js'

const hasCode = (error: unknown, code: SwarmError['code']): boolean =>
  error instanceof SwarmError && error.code === code

/** Podman answers 500 where a container goes while it is being looked at. */
export const isNotFound = (error: unknown): boolean =>
  hasCode(error, 'NotFound') || (error instanceof SwarmError && /no such container/i.test(error.message))
export const isUnavailable = (error: unknown): boolean => hasCode(error, 'Unavailable')
/** Log driver `none`. Behaviour: `docker service logs` on dockerd. */
export const isUnreadable = (error: unknown): boolean =>
  hasCode(error, 'Unimplemented') ||
  (error instanceof SwarmError && error.message.includes('container is not logging output'))

export const isDestroyed = (error: unknown): boolean =>
  error instanceof TaskError && error.message === destroyedText
