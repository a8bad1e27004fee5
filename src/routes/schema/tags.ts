/** The topics that group the operations in the OpenAPI document, and in generated clients. */
export const tags = [
  { name: 'Stack', description: 'Deploy the services of an application together, and follow the result.' },
  { name: 'Status', description: 'What needs a person, and why. What the swarm uses, and what changes.' },
  { name: 'Swarm', description: 'Create, join and configure the swarm.' },
  { name: 'Node', description: 'The hosts that form the swarm.' },
  { name: 'Service', description: 'Containers that the swarm keeps running.' },
  { name: 'Task', description: 'The single containers of services, and why they fail or wait.' },
  { name: 'Secret', description: 'Passwords, keys and other data that only chosen services can read.' },
  { name: 'Config', description: 'Configuration files for services.' },
  { name: 'Network', description: 'Networks of the swarm and of this host.' },
  { name: 'Volume', description: 'Volumes of the swarm and of this host.' },
  {
    name: 'Container',
    description: 'Containers of this host. Its engine responds: details vary between Docker and Podman.',
  },
  { name: 'Exec', description: 'Commands in running containers of this host.' },
  { name: 'Image', description: 'Images of this host, and built images that the swarm stores.' },
  { name: 'Placement', description: 'Why tasks run where they do, and what would move them.' },
  { name: 'Data', description: 'The local volumes of all nodes, and their moves.' },
  { name: 'Backup', description: 'Back up and restore volumes and the swarm itself.' },
  { name: 'Operation', description: 'Wait for long work, such as a move or a restore, or cancel it.' },
  { name: 'Site', description: 'The services behind the HTTPS proxy.' },
  { name: 'Access', description: 'Users, grants, the audit log and the keys of the swarm.' },
  { name: 'System', description: 'This host, its engine and this daemon.' },
  {
    name: 'Internal',
    description: 'Only for `skep` and the dashboard. These may change or go in any release.',
  },
] as const

export type Tag = (typeof tags)[number]['name']
