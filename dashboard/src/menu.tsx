import { useState } from 'preact/hooks'
import { isOneHost, services } from './api/derived.js'
import { route } from './router.js'

interface Page {
  readonly title: string
  readonly path: string
  /** Pressing `g` and then this key opens the page. */
  readonly key: string
  /** An SVG path in a square of 16. */
  readonly icon: string
  /** Whether this swarm needs the page often. The others are behind "More". */
  readonly isUsed?: () => boolean
}

const hasLabel = (name: string) => () => services.value.some(({ Spec }) => Spec.Labels?.[name] !== undefined)
const circle = 'M8 2a6 6 0 1 0 0 12A6 6 0 1 0 8 2'

export const pages: readonly Page[] = [
  {
    title: 'Overview',
    path: '/ui',
    key: 'o',
    icon: 'M2 2h4.5v4.5H2zM9.5 2H14v4.5H9.5zM2 9.5h4.5V14H2zM9.5 9.5H14V14H9.5z',
    isUsed: () => true,
  },
  {
    title: 'History',
    path: '/ui/history',
    key: 'h',
    icon: 'M2 2v12h12M4 11l3-5l3 3l4-6',
    isUsed: () => true,
  },
  {
    title: 'Services',
    path: '/ui/services',
    key: 's',
    icon: 'M2 5l6-3l6 3v6l-6 3l-6-3zl6 3l6-3M8 8v6',
    isUsed: () => services.value.length > 0,
  },
  {
    title: 'Sites',
    path: '/ui/sites',
    key: 'i',
    icon: `${circle}q-5 6 0 12q5-6 0-12M2 8h12`,
    isUsed: hasLabel('skep.http'),
  },
  {
    title: 'Backups',
    path: '/ui/backups',
    key: 'k',
    icon: 'M2 3h12v3H2zM3 6v7h10V6M7 9h2',
    isUsed: hasLabel('skep.backup'),
  },
  {
    title: 'Nodes',
    path: '/ui/nodes',
    key: 'n',
    icon: 'M2 3h12v10H2zM2 8h12M4.5 5.5h1M4.5 10.5h1',
    isUsed: () => !isOneHost.value,
  },
  { title: 'Networks', path: '/ui/networks', key: 'w', icon: 'M6 2h4v4H6zM8 6v8M3 14V9h10v5' },
  { title: 'Secrets & volumes', path: '/ui/objects', key: 'b', icon: 'M3 7h10v7H3zM5 7V5a3 3 0 0 1 6 0v2' },
  { title: 'Swarm', path: '/ui/swarm', key: 'm', icon: 'M5 3h6l3 5l-3 5H5L2 8z' },
  { title: 'Changes', path: '/ui/changes', key: 'c', icon: `${circle}M8 5v3l2 2` },
  { title: 'Operations', path: '/ui/operations', key: 'p', icon: 'M2 5h11l-3-3M14 11H3l3 3' },
  { title: 'Audit log', path: '/ui/audit', key: 'a', icon: 'M3 2h10v12H3zM6 6h4M6 9h4' },
  { title: 'Users', path: '/ui/users', key: 'u', icon: 'M8 2a3 3 0 1 0 0 6a3 3 0 1 0 0-6M3 14c1-5 9-5 10 0' },
]

const Icon = ({ path }: { readonly path: string }) => (
  <svg class="icon" viewBox="0 0 16 16" aria-hidden>
    <path d={path} />
  </svg>
)

export function Menu() {
  const [isOpen, setOpen] = useState(false)
  const [kind = ''] = route.value.parts
  const current = kind === '' || kind === 'stacks' ? '/ui' : `/ui/${kind}`
  const entry = ({ title, path, icon }: Page) => (
    <li key={path}>
      <a href={path} aria-current={path === current ? 'page' : undefined}>
        <Icon path={icon} />
        {title}
      </a>
    </li>
  )
  return (
    <ul>
      {pages.filter(({ isUsed }) => isUsed?.()).map(entry)}
      <li>
        <button type="button" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
          <Icon path={isOpen ? 'M4 6l4 4l4-4' : 'M6 4l4 4l-4 4'} />
          More
        </button>
      </li>
      {pages.filter(({ isUsed, path }) => !isUsed?.() && (isOpen || path === current)).map(entry)}
    </ul>
  )
}
