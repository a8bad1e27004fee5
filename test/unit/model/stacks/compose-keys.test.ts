import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SchemaNode } from '../../../../src/model/spec/schema.js'
import { ServiceSpecSchema } from '../../../../src/model/spec/service-spec.js'
import { findComposeKey, nameField } from '../../../../src/model/stacks/compose-keys.js'

/** Lists the paths that a change can have. A list is one value. */
function listFields(schema: unknown, path: readonly string[] = []): readonly string[] {
  const fields = Object.entries((schema as SchemaNode).properties ?? {})
  if (fields.length === 0) return [path.join('.')]
  return fields.flatMap(([name, field]) => listFields(field, [...path, name]))
}

test('each field of a service has a name in the words of Compose, and not just that of its section', () => {
  // The manager refuses a service with one of these.
  const refused = /^TaskTemplate\.(PluginSpec|NetworkAttachmentSpec)\./
  const fields = listFields(ServiceSpecSchema).filter((path) => !refused.test(path))
  assert.ok(fields.includes('TaskTemplate.ContainerSpec.Healthcheck.Retries'))
  const unnamed = fields.filter((path) => {
    const name = nameField(path)
    return /[A-Z]/.test(name) || (name !== 'replicas' && name === nameField(path.replace(/\.?\w+$/, '')))
  })
  assert.deepEqual(unnamed, [])
})

test('a name keeps the key of a map, but not the position in a list', () => {
  const names = {
    'Mode.Replicated.Replicas': 'replicas',
    'EndpointSpec.Ports[2].PublishMode': 'ports',
    'TaskTemplate.ContainerSpec.Env[TZ]': 'environment[TZ]',
    'TaskTemplate.ContainerSpec.Labels[a.Image]': 'labels[a.Image]',
    'Labels[skep.http]': 'deploy.labels[skep.http]',
    'Labels[skep.shm-size]': 'shm_size',
  }
  assert.deepEqual(Object.keys(names).map(nameField), Object.values(names))
  assert.equal(findComposeKey('UpdateConfig.Delay'), 'deploy.update_config.delay')
})
