/** Functions that format values for display. */

export function bytes(count: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB']
  const power = Math.min(units.length - 1, Math.max(0, Math.floor(Math.log2(Math.abs(count) || 1) / 10)))
  return `${Math.round((count / 2 ** (10 * power)) * 10) / 10} ${units[power]}`
}

/** Formats nano-CPUs as CPUs: 1,500,000,000 becomes `1.5`. */
export const cpus = (nanoCpus: number): string => String(Math.round(nanoCpus / 1e7) / 100)

/** Formats a count with its noun: `1 task`, `3 tasks`. */
export const count = (number: number, noun: string): string =>
  `${number.toLocaleString('en')} ${noun}${number === 1 ? '' : 's'}`

/** Formats a relative time: `just now`, `40 s ago`, `3 days ago`. */
export function ago(time: number | string, now: number): string {
  const seconds = Math.round((now - new Date(time).getTime()) / 1000)
  if (seconds < 5) return 'just now'
  if (seconds < 60) return `${seconds} s ago`
  if (seconds < 3600) return `${Math.round(seconds / 60)} min ago`
  if (seconds < 172_800) return `${Math.round(seconds / 3600)} h ago`
  return `${Math.round(seconds / 86_400)} days ago`
}

/** Shortens `docker.io/library/nginx:1.27@sha256:…` to `nginx:1.27`. */
export function shortImage(image: string): string {
  const [name = ''] = image.split('@')
  return name.replace(/^docker\.io\/(library\/)?/, '')
}

/** Shortens a spec path for display: `TaskTemplate.ContainerSpec.Image` becomes `Image`. */
export function pathName(path: string): string {
  return path.replace(/^TaskTemplate\.(ContainerSpec\.)?/, '').replace('Mode.Replicated.Replicas', 'Replicas')
}

export function value(of: unknown): string {
  if (of === undefined) return '–'
  return typeof of === 'string' ? of : JSON.stringify(of)
}
