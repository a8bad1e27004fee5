import { ownValue } from '../../../../src/env/own.js'

type Json = Readonly<Record<string, unknown>>

/**
 * Accepted differences from `docker compose config`. Each function returns whether it explains the two values at a
 * path.
 */
const accepted: Readonly<Record<string, (path: string, ours: unknown, theirs: unknown) => boolean>> = {
  /** Compose omits zero values. */
  'no-zero-values': (_, ours, theirs) =>
    theirs === undefined &&
    (ours === false || ours === 0 || ours === '' || ours === '0s' || ours === '0' || isEmpty(ours)),
  /** Compose writes these keys even if no file sets them. */
  'always-written': (path, ours, theirs) =>
    ours === undefined &&
    /\.(command|entrypoint|ipam|resources|placement|volume)$/.test(path) &&
    (theirs === null || isEmpty(theirs)),
  /** Compose 5 prints `create_host_path` only if it is false. */
  'create-host-path': (path, ours, theirs) =>
    path.endsWith('.create_host_path') && ours === true && theirs === undefined,
  /** Compose still names the files whose labels it has read. */
  'label-files': (path, ours) => ours === undefined && path.endsWith('.label_file'),
  'zero-ulimit': (path, ours, theirs) => path.includes('.ulimits.') && ours === 0 && isEmpty(theirs),
  /** Compose fills in the default target of a secret. */
  'target-of-secrets': (path, ours, theirs) =>
    ours === undefined && path.endsWith('.target') && String(theirs).startsWith('/run/secrets/'),
  /** Compose prints `x-` extension keys, which neither Compose nor Skep uses. */
  extensions: (path) => /\.x-[^.]+$/.test(path),
  /** Compose prints these keys capitalized, which is invalid in a Compose file. A swarm ignores them. */
  'capitals-of-blkio': (path) => /\.blkio_config\.device_/.test(path),
  /** Compose sorts `extra_hosts`. */
  'order-of-hosts': (path, ours, theirs) =>
    path.endsWith('.extra_hosts') &&
    Array.isArray(ours) &&
    JSON.stringify(ours.map(String).sort((a, b) => (a < b ? -1 : 1))) === JSON.stringify(theirs),
  /** Compose drops `ipam.options`. */
  'ipam-options': (path, _, theirs) => theirs === undefined && path.endsWith('.ipam.options'),
  /** Compose does not count a mount of type `cluster` as use of a volume. */
  'cluster-volumes': (path, _, theirs) => theirs === undefined && path === '.volumes.csi',
  /** Compose prints the variable that a secret or config comes from, but not its value. */
  'content-of-variables': (path, _, theirs) =>
    theirs === undefined && /^\.(configs|secrets)\.[^.]+\.content$/.test(path),
}

function isEmpty(value: unknown): boolean {
  return typeof value === 'object' && value !== null && Object.keys(value).length === 0
}

/** Lists the differences between two resolved projects, except the accepted ones. */
export function differences(ours: unknown, theirs: unknown, path = ''): readonly string[] {
  if (Object.values(accepted).some((explains) => explains(path, ours, theirs))) return []
  if (isObject(ours) && isObject(theirs) && Array.isArray(ours) === Array.isArray(theirs)) {
    const keys = new Set([...Object.keys(ours), ...Object.keys(theirs)])
    return [...keys].flatMap((key) =>
      differences(ownValue(ours, key), ownValue(theirs, key), `${path}.${key}`),
    )
  }
  if (ours === theirs) return []
  return [`${path}: ours ${JSON.stringify(ours)}, theirs ${JSON.stringify(theirs)}`]
}

function isObject(value: unknown): value is Json {
  return typeof value === 'object' && value !== null
}
