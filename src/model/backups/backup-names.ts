const withoutSlot = (name: string) => name.replace(/\.\d+$/, '')

/** Finds a backup in the API's list. It has another name once another replica has taken over its data. */
export function findBackupState<T extends { readonly name: string }>(
  backups: readonly T[],
  name: string,
): T | undefined {
  const siblings = backups.filter((backup) => withoutSlot(backup.name) === withoutSlot(name))
  return siblings.length === 1 ? siblings[0] : siblings.find((backup) => backup.name === name)
}
