type Json = Readonly<Record<string, unknown>>

/** What `docker compose config` shows in another way. Each says whether it explains `ours` and `theirs` at a place. */
const accepted: Readonly<Record<string, (path: string, ours: unknown, theirs: unknown) => boolean>> = {
  /** Compose leaves out values that are the same as none. */
  'no-zero-values': (_, ours, theirs) =>
    theirs === undefined &&
    (ours === false || ours === 0 || ours === '' || ours === '0s' || ours === '0' || isEmpty(ours)),
  /** Compose writes these even if no file does. */
  'always-written': (path, ours, theirs) =>
    ours === undefined &&
    /\.(command|entrypoint|ipam|resources|placement|volume)$/.test(path) &&
    (theirs === null || isEmpty(theirs)),
  /** Compose says where a secret goes that has no target. */
  'target-of-secrets': (path, ours, theirs) =>
    ours === undefined && path.endsWith('.target') && String(theirs).startsWith('/run/secrets/'),
  /** Compose shows extensions, which mean nothing to it, and to us neither. */
  extensions: (path) => /\.x-[^.]+$/.test(path),
  /** Compose writes these keys with capitals, which no Compose file may have. They mean nothing in a swarm. */
  'capitals-of-blkio': (path) => /\.blkio_config\.device_/.test(path),
  /** Compose sorts names of hosts. */
  'order-of-hosts': (path, ours, theirs) =>
    path.endsWith('.extra_hosts') &&
    Array.isArray(ours) &&
    JSON.stringify(ours.map(String).sort((a, b) => (a < b ? -1 : 1))) === JSON.stringify(theirs),
  /** Compose forgets them. */
  'ipam-options': (path, _, theirs) => theirs === undefined && path.endsWith('.ipam.options'),
  /** Compose does not count a mount of type `cluster` as use of a volume. */
  'cluster-volumes': (path, _, theirs) => theirs === undefined && path === '.volumes.csi',
  /** Compose names the variable that a secret or config comes from, and hides its value. */
  'content-of-variables': (path, _, theirs) =>
    theirs === undefined && /^\.(configs|secrets)\.[^.]+\.content$/.test(path),
}

function isEmpty(value: unknown): boolean {
  return typeof value === 'object' && value !== null && Object.keys(value).length === 0
}

/** Where two resolved projects differ, without what is accepted. */
export function differences(ours: unknown, theirs: unknown, path = ''): readonly string[] {
  if (Object.values(accepted).some((explains) => explains(path, ours, theirs))) return []
  if (isObject(ours) && isObject(theirs) && Array.isArray(ours) === Array.isArray(theirs)) {
    const keys = new Set([...Object.keys(ours), ...Object.keys(theirs)])
    return [...keys].flatMap((key) => differences(ours[key], theirs[key], `${path}.${key}`))
  }
  if (ours === theirs) return []
  return [`${path}: ours ${JSON.stringify(ours)}, theirs ${JSON.stringify(theirs)}`]
}

function isObject(value: unknown): value is Json {
  return typeof value === 'object' && value !== null
}
