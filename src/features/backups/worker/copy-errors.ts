/** Classifies the error lines of `restic backup`. Its exit code is the same for harmless and for serious errors. */

/** Errors for a file that changed while restic read it. A symlink saved without its target would break every restore. */
const races = [
  /: readlink .*: (no such file or directory|invalid argument)"\},"during":"archival",/,
  /(changed type, refusing to archive|: not a directory|not ordered or duplicate)"\},"during":"archival",/,
]

const harmless = [
  // The file is gone.
  /: no such file or directory"\},"during":"archival",/,
  // The file's content is saved anyway.
  /^can not obtain extended attribute /,
  // restic's scan only estimates the total size for the progress display.
  /"\},"during":"scan",/,
  // The repository had lost data, and restic has stored it again.
  /(storing the file again|run `repair index` to try to repair it)"\},"during":"archival",/,
  // Errors about the connection to the target. They concern no file.
  /^\w+\(\S*( \d+,?)*\) (returned error, retrying|operation successful) after |^subprocess ssh: /,
  /^\{"message_type":"exit_error","code":3,/,
]

/**
 * `race`: a file changed during the copy, so a retry will probably succeed. `flaw`: the copy lacks a file that exists.
 */
export type CopyError = 'harmless' | 'race' | 'flaw'

export function classifyCopyError(line: string): CopyError {
  if (races.some((pattern) => pattern.test(line))) return 'race'
  return harmless.some((pattern) => pattern.test(line)) ? 'harmless' : 'flaw'
}
