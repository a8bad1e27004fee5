/**
 * The paths that a read-only dashboard may request. Other GET requests are refused, because some return the join
 * tokens, the unlock key, a backup or a container's files, and some attach to a process.
 */
const shownPaths = [
  /^\/(nodes|services|tasks|secrets|configs|networks|volumes|events)$/,
  /^\/(services|tasks)\/\w[\w-]*\/logs$/,
  /^\/skep\/v1\/(watch|status|doctor|usage)$/,
  /^\/skep\/v1\/services\/\w[\w-]*\/history$/,
  /^\/skep\/v1\/tasks\/\w[\w-]*\/explain$/,
]

/**
 * True if `skep ui` forwards this request when skepd runs with `--ui read`.
 * @param url the path and query from the request line.
 */
export function isShownByDashboard(method: string, url: string): boolean {
  const [path = ''] = url.split('?')
  return method === 'GET' && shownPaths.some((shown) => shown.test(path))
}
