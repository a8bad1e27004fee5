/** The pinned current Docker, and the one that the machine has installed. */
export const dockerVersions = ['28.5', '20.10'] as const
export type DockerVersion = (typeof dockerVersions)[number]
