// Reverse proxies such as Traefik find their backends through the Docker socket. This file warns if such a proxy may
// miss services because they run on another node.
import type { ServiceSpec } from '../model/spec/index.js'
import { getStackName } from '../model/stacks/stack.js'
import { getConstraints } from '../compose/files/binds.js'
import { isDiscoverable, readsSocket } from './one-host.js'

/**
 * Warns if a proxy and the services that it may discover belong to different stacks. The engine's socket lists only
 * the containers of one node, and `pinToOneHost` keeps only one stack's services together.
 * @param own the services of the stack.
 * @param deployed all services of the swarm. They refer to networks by ID.
 * @returns at most one warning.
 */
export function findProxyWarnings(
  own: readonly ServiceSpec[],
  deployed: readonly ServiceSpec[],
  networkNames: ReadonlyMap<string, string>,
): readonly string[] {
  const others = deployed.filter((spec) => !own.some((ownSpec) => inOneStack(ownSpec, spec)))
  const all = [...own, ...others]
  const listNetworks = ({ TaskTemplate: task }: ServiceSpec) =>
    (task?.Networks ?? []).map(({ Target = '' }) => networkNames.get(Target) ?? Target)
  const pairs = all.filter(isProxy).flatMap((proxy) => {
    // The networks of the whole stack count, because the service that mounts the socket may only be a socket proxy for
    // the real reverse proxy.
    const reached = all.filter((spec) => inOneStack(spec, proxy)).flatMap(listNetworks)
    // The warning is about this stack: its proxy may miss other stacks' services, or another proxy may miss its own.
    return (own.includes(proxy) ? others : own)
      .filter((spec) => mayRunAnywhere(spec) && listNetworks(spec).some((name) => reached.includes(name)))
      .map((missed) => ({ proxy, missed }))
  })
  if (pairs.length === 0) return []
  const names = (role: 'proxy' | 'missed') => [...new Set(pairs.map((pair) => pair[role].Name))].join(', ')
  return [
    `${names('proxy')} may not find ${names('missed')}, because the engine's socket lists only the containers of one node. Give them all the same constraint node.hostname==NAME`,
  ]
}

function inOneStack(a: ServiceSpec, b: ServiceSpec): boolean {
  const stack = getStackName({ spec: a })
  return a === b || (stack !== undefined && stack === getStackName({ spec: b }))
}

/** Whether a service may be a proxy that finds containers through the socket, and does not run on every node. */
function isProxy(spec: ServiceSpec): boolean {
  return spec.Mode?.Replicated !== undefined && readsSocket(spec)
}

function mayRunAnywhere(spec: ServiceSpec): boolean {
  return spec.Mode?.Replicated !== undefined && isDiscoverable(spec) && getConstraints(spec).length === 0
}
