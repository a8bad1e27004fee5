import assert from 'node:assert/strict'
import { test } from 'node:test'
import { oneOffSpec } from '../../../../src/model/services/one-off.js'

test("a one-off task has its replica's volumes, and nothing that attracts traffic or backups", () => {
  const spec = {
    Name: 'web',
    Labels: {
      'skep.data': 'all',
      'skep.http': 'a.test:80',
      'skep.backup': '@daily',
      'skep.container-name': 'w',
    },
    EndpointSpec: { Ports: [{ TargetPort: 80 }] },
    TaskTemplate: {
      Networks: [{ Target: 'net', Aliases: ['www'] }],
      ContainerSpec: {
        Hostname: 'www',
        Env: ['A=1', 'B=1'],
        Labels: { 'traefik.enable': 'true' },
        Mounts: [{ Type: 'volume', Source: '{{.Service.Name}}-{{.Task.Slot}}' }],
      },
    },
  }
  const job = oneOffSpec({ id: 'id', spec }, { suffix: 'x', slot: 2, changes: { Env: ['B=2'] } })
  assert.deepEqual(job.Labels, { 'skep.data': 'all', 'skep.one-off': 'web' })
  assert.deepEqual(job.TaskTemplate?.ContainerSpec?.Env, ['A=1', 'B=2'])
  assert.deepEqual(job.TaskTemplate.ContainerSpec.Mounts, [{ Type: 'volume', Source: 'web-2' }])
  assert.doesNotMatch(JSON.stringify(job), /www|traefik|Ports/)
})
