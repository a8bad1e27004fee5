import type { Need } from '../needs.js'

/** A current Docker, of Debian sid, and the one that the machine has installed. */
export const dockerVersions = ['28.5', '20.10'] as const
export type DockerVersion = (typeof dockerVersions)[number]

export const needOf = (version: DockerVersion): Need => (version === '28.5' ? 'current-docker' : 'engine')
