// The leader's work on a stack's copy survives the loss of machines.
import assert from 'node:assert/strict'
import {
  buildDeployment,
  readCopyProgress,
  renameDeployedStack,
} from '../../../src/features/team/copies/deployed.js'
import { planStackCopy } from '../../../src/features/team/copies/plan.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { history, injectFault } from './failover-history.js'
import type { FailoverShop } from './failover-shop.js'
import { findBackupSet } from '../../../src/features/backups/manager/find-set.js'

const name = 'staging'
const terms = { id: name, original: 'shop', isSealed: true }

async function deployOriginal(shop: FailoverShop): Promise<void> {
  const Labels = { [stackLabel]: 'shop', 'skep.backup': '@yearly', 'skep.backup.mode': 'pause' }
  const Mounts = [{ Type: 'volume', Source: 'shop_data', Target: '/data' }]
  const services = [
    {
      Name: 'shop_db',
      Labels,
      Mode: { Replicated: { Replicas: 1 } },
      TaskTemplate: { ContainerSpec: { Image: 'db:1', Mounts } },
    },
  ]
  const stack = { services, dependencies: [], networks: [], configs: [], secrets: [] }
  await shop.manager.control.deployStack({ name: 'shop', stack, prune: false, dryRun: false })
  await shop.wait(20_000)
  await shop.manager.control.startBackup({ name: 'shop', check: false })
  await shop.wait(30_000)
}

function readState({ cluster }: FailoverShop): string | undefined {
  const view = cluster.leader?.manager?.view
  return view && (readCopyProgress(view, name)?.state ?? 'gone')
}

async function requestCopy({ manager }: FailoverShop, lifetimeMs: number): Promise<void> {
  const { services } = renameDeployedStack(manager.view, terms)
  const request = { name, original: 'shop', isSealed: true, replace: true, untilMs: Infinity }
  const { env, view, nodeId, getCallee, parts } = manager
  const { args } = await planStackCopy(
    { env, view, nodeId, getCallee, parts, findBackupSet },
    { ...request, lifetimeMs, services },
  )
  await manager.control.createStackCopy(args)
}

async function deployCopy(shop: FailoverShop): Promise<void> {
  await shop.until('the restore', () => readState(shop) === 'deploying')
  await shop.manager.control.deployStack(buildDeployment(shop.manager.view, terms))
  await shop.until('the deployment', () => readState(shop) === 'ready')
}

const listRecords = (shop: FailoverShop) =>
  shop.manager.view.localVolumes.list().filter(({ source }) => source === 'staging_data')

history('a new leader finishes the refresh of a copy, and removes it when it has expired', async (shop) => {
  await deployOriginal(shop)
  await requestCopy(shop, 200_000)
  await deployCopy(shop)
  const [before] = listRecords(shop)

  await requestCopy(shop, 200_000)
  const repair = injectFault(shop, 'suspension', shop.cluster.leader ?? assert.fail())
  await shop.wait(4000)
  await repair()
  await shop.wait(20_000)
  await deployCopy(shop)
  const [after, ...others] = listRecords(shop)
  assert.deepEqual([after?.users, others], [['staging_db.1'], []])
  assert.notEqual(after?.createdAtMs, before?.createdAtMs)

  await shop.wait(120_000)
  assert.equal(readState(shop), 'ready')
  await shop.until('the expiry', () => readState(shop) === 'gone')
  assert.deepEqual(listRecords(shop), [])
  assert.equal(shop.manager.view.services.countBy('stack', name), 0)
})

history('a copy stays on record until a lost node has deleted its volume', async (shop) => {
  await deployOriginal(shop)
  await requestCopy(shop, 3600_000)
  await deployCopy(shop)
  const holder =
    shop.cluster.machines.find((machine) => machine.name === listRecords(shop)[0]?.hostname) ?? assert.fail()
  const repair = injectFault(shop, 'suspension', holder)
  await shop.untilDown(holder)
  await shop.manager.control.removeStack({ name, dryRun: false, withVolumes: true, endsCopy: true })
  await shop.wait(30_000)
  assert.match(shop.manager.view.stackCopies.get(name)?.obstacle ?? '', /volume staging_data is still on/)
  await repair()
  await shop.until('the removal', () => readState(shop) === 'gone')
})
