import { fileURLToPath } from 'node:url'

/** The directory with the commands `skep` and `skepd` of the packages, which scripts/bench.mjs has unpacked. */
export const packageBin = fileURLToPath(new URL('../../package/usr/bin', import.meta.url))
