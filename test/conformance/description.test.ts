import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AcceptedFault } from '../lib/api/api-description.js'
import { readDockerDescription } from '../lib/api/docker-description.js'
import { needs } from '../lib/needs.js'
import { runScript, type Target } from './runner.js'
import { script } from './steps/index.js'
import { openSimulated } from './targets.js'

/** Errors in Docker's API description. In these cases, the recordings show that dockerd responds as skepd does. */
const acceptedFaults: readonly AcceptedFault[] = [
  {
    name: 'errors',
    reason: 'Docker describes few of the errors.',
    fault: /^\w+ [45]\d\d: the status is not documented/,
  },
  {
    name: 'null',
    reason: 'Go writes an empty list or map as null.',
    fault: /^\w+ 200: \S+ must be (array|object) .*: null$/,
  },
  {
    name: 'id-of-created-objects',
    reason: 'The field of secrets and configs is ID, not Id.',
    fault: /^(Secret|Config)Create 201: (\/ID is not documented|the body must have required properties Id )/,
  },
  {
    name: 'health-check',
    reason: 'The field is Healthcheck, not HealthCheck.',
    fault: /^\w+ 200: \S+\/ContainerSpec\/Healthcheck is not documented/,
  },
  {
    name: 'rollbacks',
    reason: 'Docker does not describe the spec that a rollback returns to, and the states of a rollback.',
    fault:
      /^Service\w+ 200: (\S*\/PreviousSpec is not documented|\S*\/UpdateStatus\/State .*: "rollback_\w+"$)/,
  },
  {
    name: 'members-of-tasks',
    reason: 'Docker does not describe the networks and the cluster volumes of a task.',
    fault: /^Task\w+ 200: (\/\d+)?\/(NetworksAttachments|Volumes) is not documented/,
  },
]

test("skepd responds as Docker's API description says", { skip: needs('engine') }, async () => {
  const docker = readDockerDescription()
  const skepd = await openSimulated()
  const faults = new Set<string>()
  const request: Target['request'] = async (method, path, options) => {
    const reply = await skepd.request(method, path, options)
    for (const fault of docker.faultsOf(method, path, reply)) faults.add(fault)
    return reply
  }
  try {
    await runScript({ ...skepd, request }, script)
  } finally {
    await skepd.stop()
  }
  const accepted = (text: string) => acceptedFaults.find(({ fault }) => fault.test(text))?.name
  assert.equal([...faults].filter((fault) => accepted(fault) === undefined).join('\n'), '')
  const seen = new Set([...faults].map(accepted))
  assert.deepEqual(
    acceptedFaults.filter(({ name }) => !seen.has(name)),
    [],
  )
})
