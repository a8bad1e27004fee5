import { findProblems } from '../../../src/manager/problems/index.js'
import type { Problem, ProblemFacts } from '../../../src/manager/problems/problem.js'
import type { Node } from '../../../src/model/objects.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import type { Tx } from '../../../src/store/transaction.js'
import { aNode, aService, newObject } from '../../lib/fakes/builders.js'
import { instantStore } from '../../lib/fakes/instant-store.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'

export const down: Node['status'] = { state: 'down', message: '', addr: '' }
export const noManagers = () => undefined

/** Returns each problem as its kind, followed by the commands of its remedies. */
export const outline = (problems: readonly Problem[]) =>
  problems.map(({ kind, remedies }) => [kind, ...remedies.map(({ command }) => command?.join(' '))])

/** Returns the open problems of a swarm with the nodes `a` and `b`, after `write`. */
export async function problemsAfter(write: (tx: Tx) => unknown, more: Partial<ProblemFacts> = {}) {
  return (await statusAfter(write, more)).open
}

export async function statusAfter(write: (tx: Tx) => unknown, more: Partial<ProblemFacts> = {}) {
  const store = instantStore(new SimulatedEnv())
  await store.update((tx) => {
    for (const Hostname of ['a', 'b'])
      tx.create('nodes', newObject(aNode({ id: `id-${Hostname}`, description: { Hostname } })))
    write(tx)
  })
  return findProblems({
    parts: [],
    view: store.view,
    nowMs: 0,
    unixMs: 0,
    hasLeader: true,
    managerStatus: noManagers,
    ...more,
  })
}

export function addDatabase(tx: Tx, Replicas: number, more: ServiceSpec = {}): void {
  const ContainerSpec = { Image: 'db:1@sha256:1', Mounts: [{ Type: 'volume', Source: 'data', Target: '/d' }] }
  const spec = { Name: 'db', Mode: { Replicated: { Replicas } }, TaskTemplate: { ContainerSpec }, ...more }
  tx.create('services', newObject(aService({ id: 'db', spec })))
}
