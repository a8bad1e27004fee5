import assert from 'node:assert/strict'
import { IncomingMessage } from 'node:http'
import { Socket } from 'node:net'
import { test } from 'node:test'
import { labelDefinitions, listLabelNames } from '../../../src/model/labels/index.js'
import { checkDroppedLabels } from '../../../src/routes/services/dropped-labels.js'
import { aService } from '../../lib/fakes/builders.js'

const request = {
  headers: { 'user-agent': 'docker-sdk-python/7.2.0' },
  raw: new IncomingMessage(new Socket()),
}
const Mounts = [{ Type: 'bind', Source: '/var/run/docker.sock', Target: '/socket' }]
const base = {
  Name: 'web',
  TaskTemplate: { ContainerSpec: { Image: 'app', Mounts } },
  EndpointSpec: { Ports: [{ TargetPort: 80 }] },
}

test('an SDK drops no setting of a service along with other labels, but may remove it alone', () => {
  for (const label of listLabelNames('service').filter((name) => !labelDefinitions.get(name)?.isInternal)) {
    const others = { team: 'a', ...(label !== 'skep.http' && { 'skep.http': 'shop.test:80' }) }
    const service = aService({ id: 'web', spec: { ...base, Labels: { ...others, [label]: 'value' } } })
    const update = (Labels: Record<string, string>) =>
      checkDroppedLabels(request, service, { ...base, Labels }, service.version)
    assert.throws(
      () => update({ ...others, team: 'b' }),
      new RegExp(`drops .*--label-rm ${label} web`),
      label,
    )
    update({ ...others, team: 'b', [label]: 'value' })
    update(others)
  }
})
