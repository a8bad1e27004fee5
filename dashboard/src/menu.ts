/** The pages of the menu. Pressing `g` and then `key` opens a page. */
export const pages = [
  { title: 'Now', path: '/ui', key: 'n' },
  { title: 'Services', path: '/ui/services', key: 's' },
  { title: 'Nodes', path: '/ui/nodes', key: 'o' },
  { title: 'Changes', path: '/ui/changes', key: 'c' },
  { title: 'Networks', path: '/ui/networks', key: 'w' },
  { title: 'Objects', path: '/ui/objects', key: 'b' },
  { title: 'Backups', path: '/ui/backups', key: 'k' },
  { title: 'Swarm', path: '/ui/swarm', key: 'm' },
] as const
