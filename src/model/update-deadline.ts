import { durationLabelMs } from './duration-label.js'

/** The service label that limits how long an update or rollback may make no progress. */
export const updateDeadlineLabel = 'skep.update.deadline'

/** Returns undefined if the service has no deadline. @throws {SwarmError} InvalidArgument for a malformed label. */
export function updateDeadlineMs(labels: Readonly<Record<string, string>> | undefined): number | undefined {
  return durationLabelMs(labels, updateDeadlineLabel, '1s')
}
