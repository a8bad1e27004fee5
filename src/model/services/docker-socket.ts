/** Where Docker's clients connect by default. */
export const dockerSocket = '/var/run/docker.sock'

/** Where dockerd listens after `skep socket on`. */
export const movedDockerSocket = '/run/skep-engine.sock'

/** The socket of the skepd that the packages start. */
export const systemSkepdSocket = '/var/lib/skep/skepd.sock'

/** The file descriptor name under which systemd passes Docker's socket to skepd after `skep socket on`. */
export const dockerSocketFdName = 'docker.sock'

/**
 * Whether `path` is Docker's default socket, under either `/var/run` or `/run` (the first is a symlink to the second).
 */
export const isDockerSocket = (path: string): boolean =>
  path === dockerSocket || `/var${path}` === dockerSocket
