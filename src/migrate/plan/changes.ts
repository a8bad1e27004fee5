// Detects changes to the swarm since a migration was planned. A switch to Skep aborts if there are any, because they
// would be lost. An undo lists them, because Docker's saved swarm does not have them.

import { createHash } from 'node:crypto'
import { normaliseServiceSpec } from '../../manager/control/services/normalise.js'
import { canonicalize, NodeSpecSchema, SwarmSpecSchema } from '../../model/spec/index.js'
import { listSecretVariables } from '../../model/services/template.js'
import type { ObjectDigest } from '../protocol.js'
import { getHostname, type SwarmObjects } from '../swarm-objects.js'

/**
 * Hashes the user-editable state of each object, to detect later changes. An object has the same digest in Docker and
 * in Skep.
 */
export function computeDigests(objects: SwarmObjects): readonly ObjectDigest[] {
  const { swarm, unlockKey, nodes, services, networks, secrets, configs } = objects
  const digest = (id: string, title: string, value: unknown) => ({
    id,
    title,
    digest: createHash('sha256').update(JSON.stringify(value)).digest('base64url'),
  })
  const ofFiles = (kind: string, files: typeof configs) =>
    files.map(({ ID, Spec }) =>
      digest(
        ID,
        `${kind} ${Spec.Name}`,
        Object.entries(Spec.Labels ?? {}).sort(([a], [b]) => (a < b ? -1 : 1)),
      ),
    )
  return [
    digest('spec', "the swarm's configuration", canonicalize(SwarmSpecSchema, swarm.Spec)),
    digest('root', 'the root CA', swarm.TLSInfo.TrustRoot),
    digest('tokens', 'a join token', [swarm.JoinTokens.Worker, swarm.JoinTokens.Manager]),
    digest('unlock', 'the unlock key', unlockKey),
    ...nodes.map((node) => {
      // Treat `pause` and `active` as the same availability, because the migration itself pauses nodes.
      const Availability = node.Spec.Availability === 'drain' ? 'drain' : ''
      return digest(
        node.ID,
        `node ${getHostname(node)}`,
        canonicalize(NodeSpecSchema, { ...node.Spec, Availability }),
      )
    }),
    ...services.map(({ ID, Spec }) => {
      // The migration itself adds this label, and it means nothing to Docker.
      const { 'skep.data': _declared, ...Labels } = Spec.Labels ?? {}
      return digest(ID, `service ${Spec.Name}`, normaliseServiceSpec({ ...Spec, Labels }))
    }),
    ...networks.map(({ Id, Name }) => digest(Id, `network ${Name}`, '')),
    ...ofFiles('secret', secrets),
    ...ofFiles('config', configs),
  ]
}

/** Describes each difference, such as `service web was changed`. */
export function describeChangesSince(
  before: readonly ObjectDigest[],
  objects: SwarmObjects,
): readonly string[] {
  const known = new Map(before.map((object) => [object.id, object]))
  const changes: string[] = []
  for (const { id, title, digest } of computeDigests(objects)) {
    const old = known.get(id)
    known.delete(id)
    if (old === undefined) changes.push(`${title} was added`)
    else if (old.digest !== digest) changes.push(`${title} was changed`)
  }
  for (const { title } of known.values()) changes.push(`${title} was removed`)
  // Only Skep supports secrets in environment variables, so such a service cannot go back to Docker as it is.
  for (const { Spec } of objects.services) {
    if (listSecretVariables(Spec.TaskTemplate?.ContainerSpec).length > 0)
      changes.push(`service ${Spec.Name} has got {{secret}} in a variable, which Docker refuses`)
  }
  return changes
}
