import type { Filter } from './filter.js'

export const hostPorts: Filter = {
  name: 'host ports',
  dependsOn: 'load',
  concerns: ({ hostPorts: wanted }) => wanted.length > 0,
  passes: (state, { hostPorts: wanted }) =>
    wanted.every(({ protocol, port }) => !state.usesHostPort(protocol, port)),
  key: ({ hostPorts: wanted }) => wanted,
  summary: (nodes) => `host-mode port already in use on ${nodes}`,
  explain: (state, { hostPorts: wanted }, taskName) =>
    wanted
      .filter(({ protocol, port }) => state.usesHostPort(protocol, port))
      .map(({ protocol, port }) => {
        const user = state.loads.find((load) =>
          load.hostPorts.some((taken) => taken.protocol === protocol && taken.port === port),
        )
        return `port ${port}/${protocol} is in use${user === undefined ? '' : ` by ${taskName(user.taskId)}`}`
      }),
}
