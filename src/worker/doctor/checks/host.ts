import { fail, ok, warn } from '../finding.js'
import { check } from './check.js'

/** Disk latency that causes a warning. Every change to the swarm waits for the disks of a majority of managers. */
const syncWarnMs = 100
/** The disk latency at which the check fails. It equals Raft's election timeout. */
const syncFailMs = 1000
const megabyte = 2 ** 20
const spaceWarnBytes = 1024 * megabyte
const spaceFailBytes = 100 * megabyte

export const hostChecks = [
  check('disk latency', 'sync', ({ path, medianMs }) => {
    const measured = `a write to ${path} takes ${medianMs.toFixed(1)} ms`
    if (medianMs < syncWarnMs) return ok(measured)
    const fix = 'Move the data root to a faster disk: `skepd --data-root PATH`'
    return medianMs < syncFailMs ? warn(measured, fix) : fail(measured, fix)
  }),
  check('disk space', 'space', ({ path, freeBytes }) => {
    const measured = `${Math.floor(freeBytes / megabyte)} MB free in ${path}`
    if (freeBytes >= spaceWarnBytes) return ok(measured)
    // `docker system prune` would also delete stopped containers, with the files that they have written.
    const fix =
      'Enlarge the disk, or delete the build cache and untagged images: `docker builder prune -f; docker image prune -f`'
    return freeBytes >= spaceFailBytes
      ? warn(measured, fix)
      : fail(`${measured}: skepd stops when the disk is full`, fix)
  }),
  check('API', 'openListeners', (urls) =>
    urls.length === 0
      ? ok('open only to this host and clients with certificates')
      : urls.map((url) =>
          warn(
            `anyone who reaches ${url} is root on this host`,
            'Start skepd with `--tlsverify --tlscacert ca.pem --tlscert cert.pem --tlskey key.pem`, without `--allow-insecure-tcp`',
          ),
        ),
  ),
]
