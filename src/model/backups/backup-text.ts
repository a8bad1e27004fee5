/** The API's fields about a volume's backups. */
interface LastBackup {
  readonly lastBackupAt?: string | undefined
  readonly hasBackupFailed?: boolean | undefined
}

/**
 * Describes a volume's last backup, so that a user knows what would survive its deletion. Example: `last good backup
 * 2027-01-04T03:00:00Z`.
 */
export function describeLastBackup(
  { lastBackupAt, hasBackupFailed }: LastBackup,
  formatTime = (time: string) => time,
): string {
  const last = lastBackupAt === undefined ? 'no backup' : `last good backup ${formatTime(lastBackupAt)}`
  return hasBackupFailed ? `${last}; the latest attempt failed` : last
}
