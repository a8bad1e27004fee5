import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  mustAllowExec,
  mustDeploy,
  mustOwnService,
  findUser,
} from '../../../../src/manager/deployer-rules/admission.js'
import { confined } from '../../../../src/model/access/access.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { aTask, newObject } from '../../../lib/fakes/builders.js'
import { shopService } from '../../../lib/attacks/escapes.js'
import { caller, foreign, refusalOf, Shop } from './shop.js'

const mounting = (Type: string, Source: string) =>
  shopService('shop_web', {
    container: {
      Mounts: [
        { Type: 'tmpfs', Target: '/tmp' },
        { Type, Source, Target: '/mnt' },
      ],
    },
  })

test('a caller is a user only with its current key, and only until it expires', async () => {
  const {
    store: { view },
    user,
  } = await Shop.open()
  assert.equal(findUser(view, { name: 'ci', from: '' }, 0), undefined)
  assert.equal(findUser(view, caller, user.expiresAtMs - 1), user)
  assert.throws(() => findUser(view, { ...caller, fingerprint: 'old' }, 0), { code: 'Unauthenticated' })
  assert.throws(() => findUser(view, { ...caller, name: 'gone' }, 0), { code: 'Unauthenticated' })
  assert.throws(() => findUser(view, caller, user.expiresAtMs), {
    code: 'Unauthenticated',
    message: /expired/,
  })
})

test('only a deployer deploys, and only its own stacks', async () => {
  const { user } = await Shop.open()
  assert.equal(mustDeploy({ ...user, stacks: ['blog', 'shop'] }, 'service', 'a', 'shop'), 'shop')
  for (const stack of ['zebra', 'Shop', '', undefined])
    assert.throws(() => mustDeploy(user, 'service', 'a', stack), /it is not part of shop/)
  assert.throws(() => mustDeploy({ ...user, role: 'view' }, 'service', 'a', 'shop'), /view changes nothing/)
})

test('a deployer owns a service only if it could have written the spec', async () => {
  const { store, user } = await Shop.open()
  const judge = (spec: ServiceSpec) => refusalOf(() => mustOwnService(user, store.view, spec))
  assert.equal(judge(shopService('named-by-an-administrator')), undefined)
  assert.equal(judge(shopService('shop_web', { task: { Networks: [{ Target: 'removed' }] } })), undefined)
  assert.equal(judge(shopService('shop_web', { Labels: { 'skep.image': 'local' } })), undefined)
  assert.match(judge(shopService('shop_web', { Labels: foreign }))?.text ?? '', /not part of shop/)
  assert.deepEqual(judge(mounting('bind', '/etc')), {
    kind: 'service',
    name: 'shop_web',
    field: 'TaskTemplate.ContainerSpec.Mounts[1]',
    text: 'an administrator has set this (it mounts /etc of the host for writing), so only an administrator can change the service, or run commands in it',
  })
})

test('an exec needs a task and a service that the deployer owns, whoever has deployed them', async () => {
  const shop = await Shop.open()
  const web = await shop.addService(shopService('shop_web'))
  const judge = (
    { Name: name = '', Labels: labels = {}, TaskTemplate: spec = {} }: ServiceSpec,
    serviceId = web.id,
  ) => {
    const task = aTask({ id: 'task', serviceId, spec, serviceAnnotations: { name, labels } })
    return (
      refusalOf(() => mustAllowExec({ ...shop.user, stacks: ['blog', 'shop'] }, shop.store.view, task))
        ?.text ?? 'allowed'
    )
  }
  assert.equal(judge(web.spec), 'allowed')
  assert.equal(judge(web.spec, 'removed'), 'allowed')
  assert.equal(judge(mounting('volume', '')), 'allowed')
  assert.equal(judge(confined(mounting('volume', 'shop_data'))), 'allowed')
  assert.equal(judge(mounting('volume', 'shop_data')), 'allowed')
  assert.match(judge(confined(mounting('bind', '/'))), /it mounts \/ of the host/)
  assert.match(judge(shopService('zebra_web', { Labels: foreign })), /not part of blog or shop/)
  await shop.update(web, mounting('bind', '/'))
  assert.match(judge(web.spec), /it mounts \/ of the host/)
})

test('an exec in a sidecar needs a network owner that the deployer owns', async () => {
  const shop = await Shop.open()
  const taskOf = (
    id: string,
    { Name: name = '', Labels: labels = {}, TaskTemplate: spec = {} }: ServiceSpec,
  ) => aTask({ id, spec, serviceAnnotations: { name, labels } })
  const judge = async (networkOwnerId: string, Target: string) => {
    const owner = taskOf(networkOwnerId, shopService('shop_vpn', { task: { Networks: [{ Target }] } }))
    await shop.write((tx) => tx.create('tasks', newObject(owner)))
    const sidecar = { ...taskOf('sidecar', shopService('shop_app')), assignment: { networkOwnerId } }
    return refusalOf(() => mustAllowExec(shop.user, shop.store.view, sidecar))?.name
  }
  assert.equal(await judge('own', 'id-shop_net'), undefined)
  assert.equal(await judge('foreign', 'id-zebra_net'), 'shop_vpn')
})
