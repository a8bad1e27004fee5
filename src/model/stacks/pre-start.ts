// Each of Compose's `pre_start` hooks is a job of the stack, for which its service waits.
import type { ServiceSpec } from '../spec/index.js'

/** Marks the job of a `pre_start` hook. Its value is the name of the hook's service. */
export const preStartLabel = 'skep.pre-start'

/** Returns the name of the service that a job prepares. Undefined unless the job is a `pre_start` hook. */
export function getPreparedService({ Labels }: ServiceSpec): string | undefined {
  return Labels?.[preStartLabel]
}

export const isPreStartJob = (spec: ServiceSpec): boolean => getPreparedService(spec) !== undefined
