import assert from 'node:assert/strict'
import { test } from 'node:test'
import { computeImageUse, listRequestableSpecs } from '../../../../src/features/images/manager/plan.js'
import { missingImage } from '../../../../src/features/images/manager/problems.js'
import { newMove } from '../../../../src/manager/control/volume-moves.js'
import { listImagesToSave } from '../../../../src/manager/policy/local-images.js'
import { holdBack, openStack, service } from '../../manager/deployments/stack.js'

test("the running release's built image follows a move, is backed up, and is missed", async (t) => {
  const digest = (tag: number) => `sha256:${String(tag).repeat(64)}`
  const image = (tag: number) => `web:${tag}@${digest(tag)}`
  const shop = await openStack(t, { [image(1)]: { localMounts: [0] } })
  const Mounts = [{ Type: 'volume', Source: 'files', Target: '/files' }]
  const Labels = { 'skep.image': 'local', 'skep.data': 'all' }
  await shop.h.cluster()
  await holdBack(shop, (tag) => service(image(tag), { Labels, TaskTemplate: { ContainerSpec: { Mounts } } }))
  const [target = ''] = await shop.h.addNodes(1)
  const { view } = shop.h.store
  await shop.h.write((tx) => {
    const [from, to] = [
      { nodeId: 'node001', hostname: 'a' },
      { nodeId: target, hostname: 'b' },
    ]
    tx.create('volumeMoves', { id: 'move', volumes: ['files'], from, to, replace: false, ...newMove })
    const record = { platform: {}, cachedOn: [], transfers: {}, failures: {} }
    tx.create('localImages', { id: digest(1), storedOn: [], ...record })
    tx.create('localImages', { id: digest(2), storedOn: [target], ...record })
    const backupTarget = { url: 's3:bucket', credentials: '', key: 'key', image: 'restic' }
    for (const { id } of tx.clusters.list()) tx.update('clusters', id, { backupTarget })
  })
  assert.ok(
    listRequestableSpecs(view, target).some((spec) => spec.TaskTemplate?.ContainerSpec?.Image === image(1)),
  )
  assert.deepEqual(
    listImagesToSave(view).map(({ id }) => id),
    [digest(2), digest(1)],
  )
  assert.match(missingImage(view, shop.named('web'))[0]?.text ?? '', /needs the image web:1,/)
  await shop.operate('stop')
  assert.ok(computeImageUse(view).idle.has(digest(1)))
})
