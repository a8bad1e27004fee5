import { posix } from 'node:path'
import { isWithin } from '../../../model/local-volumes.js'
import type { ContainerSpec } from '../../../model/spec/index.js'
import { isBlank, type ProjectBind } from './binds.js'

/** Configuration and content folders that well-known images only read. */
const settingsFolders = [
  '/docker-entrypoint-initdb.d',
  '/docker-entrypoint.d',
  '/etc/alertmanager',
  '/etc/caddy',
  '/etc/grafana/provisioning',
  '/etc/mysql/conf.d',
  '/etc/nginx',
  '/etc/prometheus',
  '/usr/local/apache2/conf',
  '/usr/local/apache2/htdocs',
  '/usr/local/etc',
  '/usr/share/logstash/pipeline',
  '/usr/share/nginx/html',
]

/** An absolute path that a container writes to. With `isTree`, it also writes to everything below that path. */
interface Write {
  readonly path: string
  readonly isTree?: boolean
}

const certificateWrites: readonly Write[] = [
  { path: '/etc/nginx/certs' },
  { path: '/etc/nginx/vhost.d' },
  { path: '/usr/share/nginx/html' },
]

/** Paths that look like read-only configuration, but that certain images write to. Keyed by the image's base name. */
const imageWrites: ReadonlyMap<string, readonly Write[]> = new Map([
  ['acme-companion', certificateWrites],
  ['certbot', certificateWrites],
  ['docker-gen', [{ path: '/etc/nginx/conf.d' }]],
  // The entrypoint of `influxdb` changes the owner of these files, and exits if it cannot.
  ['influxdb', [{ path: '/etc/influxdb2', isTree: true }]],
  ['nginx-proxy', [{ path: '/etc/nginx/conf.d' }]],
])

/** Matches the names of text files that programs typically write to, such as `acme.json` and `*.log`. */
const dataFile = /(^|\/)(acme[^/]*|db|data|database)\.json$|(^|\/)sentinel[^/]*\.conf$|\.log$/

/**
 * Guesses whether the container writes to a bind mount, because many Compose files omit `:ro` on configuration files. A
 * wrong "no" is easy to notice: the deployment plan shows the mount as read-only, and writes fail.
 */
export function isWritten({ service, mount, content, source, target }: ProjectBind): boolean {
  if (mount.ReadOnly !== undefined) return !mount.ReadOnly
  const entries = content.kind === 'entries' ? content.entries : []
  const [root] = entries
  if (root === undefined || isBlank(content)) return true
  const container = service.TaskTemplate?.ContainerSpec ?? {}
  const image = posix.basename(container.Image ?? '').replace(/[:@].*/, '')
  const written: readonly Write[] = [
    ...commandWrites(container),
    ...templateWrites(
      container,
      entries.map(({ path }) => posix.join(target, path)),
    ),
    ...(imageWrites.get(image) ?? []),
  ]
  if (written.some(({ path, isTree }) => isWithin(path, target) || (isTree && isWithin(target, path))))
    return true
  const isSettings = settingsFolders.some((folder) => isWithin(target, folder))
  if (root.kind === 'folder') return !isSettings
  return dataFile.test(source) || (!isSettings && (root.data.length === 0 || root.data.includes(0)))
}

/** Finds the paths that `command` and `entrypoint` write to. Does not expand variables or look inside script files. */
function commandWrites({ Command = [], Args = [], Dir }: ContainerSpec): readonly Write[] {
  const script = [...Command, ...Args].join(' ').replace(/["']/g, '')
  const redirected = [...script.matchAll(/>\s*([^\s;&|<>)]+)/g)].map(([, path = '']) => ({ path }))
  const changed = script.split(/[;&|\n]/).flatMap((step): readonly Write[] => {
    const [, program, rest = ''] =
      /(?:^|\s-\w*c\s)\s*(chown|chmod|cp|mkdir|mv|rm|tee|touch|sed(?=.* -i))\s([^<>]*)/.exec(step) ?? []
    const words = rest.split(/\s+/).filter((word) => word !== '')
    const operands = words.filter((word) => !word.startsWith('-'))
    const isTree = words.includes('-R') && program !== 'cp'
    return (program === 'cp' ? operands.slice(-1) : operands).map((path) => ({ path, isTree }))
  })
  return [...redirected, ...changed].flatMap((write) =>
    write.path.startsWith('/') || Dir ? { ...write, path: posix.resolve(Dir ?? '/', write.path) } : [],
  )
}

/**
 * Finds the paths that nginx templates are rendered to. The `nginx` image renders its templates at each start, and
 * skips them if it cannot write. Custom scripts often render `conf.d/NAME.template` to `conf.d/NAME`.
 * @param files container paths that are known to exist, in addition to the mount targets.
 */
function templateWrites(
  { Mounts = [], Env = [] }: ContainerSpec,
  files: readonly string[],
): readonly Write[] {
  const variable = (name: string) => Env.find((entry) => entry.startsWith(`${name}=`))?.slice(name.length + 1)
  const templates = variable('NGINX_ENVSUBST_TEMPLATE_DIR') ?? '/etc/nginx/templates'
  const paths = [...files, ...Mounts.map(({ Target = '' }) => Target)]
  if (paths.some((path) => isWithin(path, templates)))
    return [{ path: variable('NGINX_ENVSUBST_OUTPUT_DIR') ?? '/etc/nginx/conf.d' }]
  return paths
    .flatMap((path) => /^(\/etc\/nginx\/conf\.d\/.+)\.template$/.exec(path)?.[1] ?? [])
    .map((path) => ({ path }))
}
