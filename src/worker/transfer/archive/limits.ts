/** Disk space that a volume copy must leave free on the target, for skepd and the containers. */
export const reservedBytes = 256 * 1024 * 1024

/** Exit code of the archive process if a retry may help. Source: `EX_TEMPFAIL` in sysexits.h. */
export const temporaryFailure = 75
