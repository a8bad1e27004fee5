import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { createRootCa } from '../../../src/ca/index.js'
import { listStoredKeys } from '../../../src/manager/keys/inventory.js'
import { keyKinds, type KeyKind } from '../../../src/model/cluster/key-rotation.js'
import { registryAuthHeader } from '../../../src/worker/executor/registry/credentials.js'
import { recordingPath } from '../schema/describe.js'
import { aSpec, Fixture } from '../manager/control/fixture.js'
import { managerParts } from '../../lib/features.js'

/** The stored fields whose names suggest a secret, each with the kind of key that covers it. */
const verdicts: readonly (readonly [RegExp, KeyKind | 'no secret'])[] = [
  [/^clusters\.rootCa\.(rotation\.)?keyPem$/, 'root CA'],
  [/^clusters\.joinTokens\.(worker|manager)$/, 'join tokens'],
  [/^clusters\.unlockKey$/, 'unlock key'],
  [/^clusters\.accessCa\.keyPem$/, "users' CA"],
  [/^clusters\.(acmeKeyPem|acmeAccounts\.keyPem)$/, 'ACME account'],
  [/^certificates\.(issued|order|former)\.keyPem$/, "sites' keys"],
  [/^clusters\.(formerB|b)ackupTarget\.(former\.)?key$/, 'backup key'],
  [/^clusters\.backupTarget\.credentials$/, 'backup credentials'],
  [/^(secrets\.spec\.Data|stackCopies\.sitePassword)$/, 'secrets'],
  // A piece of a write, which may have secrets. It is deleted when the write takes effect or fails.
  [/^writeParts\.data$/, 'secrets'],
  [/^volumes\.spec\.Secrets\.(Key|Secret)$/, 'storage secrets'],
  [/^(services|services\.(good|slotReleases)|tasks)\.(previousR|r)egistryAuth$/, 'registry logins'],
  [/^clusters\.(notify|notifyChannels|heartbeat)\.url$/, 'webhook'],
  [/^configs\.spec\.Data$/, 'configs'],
  [/\.(ContainerSpec\.Env|PluginSpec\.env)$/, 'variables and options'],
  // Certificates, public keys, addresses and references.
  [
    /\.(cert|certificate|chain|csr|crossSigned|oldRoot)Pem$|\.(publicKey|retiredPublicKey|CertIssuerPublicKey)$/,
    'no secret',
  ],
  [
    /\.(order|acmeAccounts|backupTarget|formerBackupTarget|bucketWitness|retiredWitnesses)\.url$|\.ExternalCAs\.URL$/,
    'no secret',
  ],
  [/^services\.(outage\.response\.url|(errorResponses|probe\.responses)\.url|workingUrls)$/, 'no secret'],
  [/\.Secret(ID|Name)$|^(deployments(\.attempt)?|operations|volumeMoves)\.author$/, 'no secret'],
  // Hashes of an image's name and owner.
  [/^localImages\.cacheKeys$/, 'no secret'],
  // The key of a work queue, such as a service's ID.
  [/\.loopErrors\.key$/, 'no secret'],
  // `normaliseSwarmSpec` removes it.
  [/^clusters\.spec\.CAConfig\.SigningCAKey$/, 'no secret'],
]

test('each stored field that may hold a secret belongs to a kind of key', () => {
  const fields = Array.from(
    readFileSync(recordingPath, 'utf8').matchAll(/^\.log\.tables\.(\S+): string/gm),
    ([, path = '']) => path.replace(/\?|\[\]|\.\*/g, ''),
  )
  const suspect =
    /(key|pem|token|secret|credential|auth|passw|passphrase|url|login)[^.]*$|tokens\.|\.(data|env)$/i
  assert.deepEqual(
    fields.filter((field) => suspect.test(field) && !verdicts.some(([pattern]) => pattern.test(field))),
    [],
    'Add a key to src/manager/keys/inventory.ts, and each of these fields to this test.',
  )
  for (const [pattern] of verdicts)
    assert.ok(
      fields.some((field) => pattern.test(field)),
      `no field matches ${pattern}`,
    )
})

test('docs/reference/hardening.md has a row for each kind of key', () => {
  const page = readFileSync('docs/reference/hardening.md', 'utf8')
  assert.deepEqual(
    keyKinds.filter((kind) => !page.includes(`\n| ${kind} |`)),
    [],
  )
})

test('the list names the credentials that the swarm has, and shows none of them', async () => {
  const f = new Fixture()
  const rootCa = { ...createRootCa(f.env), lastForcedRotation: 0 }
  const { id } = await f.addCluster({ rootCa })
  const forUser = () =>
    listStoredKeys({ view: f.store.view, parts: managerParts }, 0).flatMap(({ kind, step, names }) =>
      step ? [] : `${kind}: ${names.join()}`,
    )
  await f.addService(aSpec({ Name: 'plain' }), registryAuthHeader({}))
  assert.deepEqual(forUser(), [])

  const secret = 'hunter2'
  const TaskTemplate = { ContainerSpec: { Image: 'ghcr.io/shop/web', Env: [`PASSWORD=${secret}`] } }
  const web = await f.addService(
    aSpec({ TaskTemplate }),
    registryAuthHeader({ username: 'ci', password: secret }),
  )
  await f.update(web, aSpec({ TaskTemplate: { ContainerSpec: { Image: 'ghcr.io/shop/web' } } }))
  await f.control.createSecret({ spec: { Name: 'db', Data: btoa(secret) } })
  await f.control.createConfig({ spec: { Name: 'site', Data: btoa(secret) } })
  await f.write((tx) =>
    tx.update('clusters', id, {
      notify: { url: `https://chat.test/${secret}`, count: 0, announced: [] },
      heartbeat: { url: `https://monitor.test/${secret}` },
      backupTarget: { url: 's3:b.test/x', credentials: secret, key: secret, image: 'restic' },
      spec: { CAConfig: { ExternalCAs: [{ URL: 'https://ca.test' }] } },
    }),
  )
  assert.deepEqual(forUser(), [
    'root CA: ',
    'backup credentials: s3:b.test/x',
    'secrets: db',
    'registry logins: ci at ghcr.io',
    'webhook: chat.test,monitor.test',
    'configs: site',
    'variables and options: web',
  ])
  assert.doesNotMatch(
    JSON.stringify(listStoredKeys({ view: f.store.view, parts: managerParts }, 0)),
    /hunter2|PRIVATE/,
  )
})

test('after a restore of the swarm, the backup key says that it waits for the lost data', async () => {
  const f = new Fixture()
  await f.addCluster({
    rootCa: { ...createRootCa(f.env), lastForcedRotation: 0 },
    backupTarget: { url: '/backups', credentials: '', key: 'new', image: 'restic' },
    keyRotation: { startedAtMs: 0, step: 'backups' },
  })
  const Mounts = [{ Type: 'volume', Source: 'data', Target: '/data' }] as const
  const Labels = { 'skep.backup': '@daily', 'skep.backup.mode': 'live' }
  await f.addService(aSpec({ Name: 'db', Labels, TaskTemplate: { ContainerSpec: { Image: 'db', Mounts } } }))
  const waitsFor = () =>
    listStoredKeys({ view: f.store.view, parts: managerParts }, 0).find(({ kind }) => kind === 'backup key')
      ?.waitsFor
  assert.deepEqual(waitsFor(), ['the swarm needs a backup with the new key'])

  await f.write((tx) => {
    for (const { id } of tx.clusters.list()) tx.update('clusters', id, { awaitsTakeOver: true })
  })
  assert.match(waitsFor()?.join() ?? '', /new key: the swarm was restored, and only reads its backups/)
})
