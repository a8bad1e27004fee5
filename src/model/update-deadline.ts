import { durationLabelMs } from './duration-label.js'

/** The service label that sets how long an update or rollback may go without making progress. */
export const updateDeadlineLabel = 'skep.update.deadline'

/**
 * Returns the value of the service's `skep.update.deadline` label, or undefined if it sets no deadline.
 * @throws {SwarmError} InvalidArgument if the label is malformed.
 */
export function updateDeadlineMs(labels: Readonly<Record<string, string>> | undefined): number | undefined {
  return durationLabelMs(labels, updateDeadlineLabel, '1s')
}
