/** The menu's groups: applications, infrastructure and people. Pressing `g` and then `key` opens a page. */
export const menu = [
  [
    { title: 'Now', path: '/ui', key: 'n' },
    { title: 'Stacks', path: '/ui/stacks', key: 't' },
    { title: 'Services', path: '/ui/services', key: 's' },
    { title: 'Sites', path: '/ui/sites', key: 'i' },
    { title: 'Backups', path: '/ui/backups', key: 'k' },
  ],
  [
    { title: 'Nodes', path: '/ui/nodes', key: 'o' },
    { title: 'Networks', path: '/ui/networks', key: 'w' },
    { title: 'Secrets & volumes', path: '/ui/objects', key: 'b' },
    { title: 'Swarm', path: '/ui/swarm', key: 'm' },
  ],
  [
    { title: 'Changes', path: '/ui/changes', key: 'c' },
    { title: 'Audit log', path: '/ui/audit', key: 'a' },
    { title: 'Users', path: '/ui/users', key: 'u' },
  ],
]

export const pages = menu.flat()
