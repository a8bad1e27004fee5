import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readResolved } from '../../../src/compose/resolved.js'
import type { Mapping, Value } from '../../../src/compose/tree.js'

const model = (web: Mapping, more: Mapping = {}) => ({ services: { web: { image: 'app', ...web } }, ...more })

test('a slip, or a key that needs the machine of the user, is refused with its path', () => {
  const withSecret = (key: Mapping) => model({ secrets: ['key'] }, { secrets: { key } })
  const cases: readonly (readonly [Value, path: string, message: RegExp])[] = [
    [null, '', /must be a JSON object/],
    [[], '', /must be a JSON object/],
    [{}, 'services', /is required/],
    [
      { services: Object.fromEntries(Array.from({ length: 2001 }, (_, at) => [`s${at}`, {}])) },
      'services',
      /limit of 2,000 services/,
    ],
    [model({ ports: ['1-65535:1-65535', '1-65535:1-65535/udp'] }), 'services.web.ports', /limit of 500,000/],
    [
      model({}, { 'x-a': JSON.parse('['.repeat(20_000) + ']'.repeat(20_000)) as Value }),
      'x-a.0.0',
      /64 levels/,
    ],
    [{ services: {} }, 'services', /no service/],
    [{ services: [] }, 'services', /must be mapping/],
    [{ services: { web: null } }, 'services.web', /must be mapping/],
    [model({}, { volume: {} }), 'volume', /unknown key/],
    [model({ deploy: { replica: 2 } }), 'services.web.deploy.replica', /unknown key/],
    [model({ volumes: ['data:/data'] }), 'services.web.volumes', /has no data/],
    [{ services: { web: { build: '.' } } }, 'services.web.build', /push the image/],
    [model({ env_file: '/etc/shadow' }), 'services.web.env_file', /docker compose config/],
    [model({ label_file: '/etc/shadow' }), 'services.web.label_file', /docker compose config/],
    [model({ extends: 'other' }), 'services.web.extends', /docker compose config/],
    [model({}, { include: ['/etc/shadow'] }), 'include', /docker compose config/],
    [model({ volumes: ['./data:/data'] }), 'services.web.volumes.0', /absolute path/],
    [model({ environment: { A: '$$${HOME}' } }), 'services.web.environment.A', /write \$\$/],
    [withSecret({ file: '/etc/shadow' }), 'secrets.key.file', /`content`/],
    [withSecret({ environment: 'PATH' }), 'secrets.key.environment', /`content`/],
    [withSecret({ file: '/etc/shadow', content: 'x', driver: 'd' }), 'secrets.key.file', /`content`/],
    [
      model({ 'x-a': JSON.parse('['.repeat(5000) + ']'.repeat(5000)) as Value }),
      'services.web.x-a',
      /too deeply/,
    ],
  ]
  for (const [body, path, message] of cases)
    assert.throws(() => readResolved(body, 'shop'), { path: path.split('.').filter(Boolean), message })
})

test('a build with an image needs neither its context nor its secrets', () => {
  const body = model(
    { build: { context: '/src', secrets: ['npm'] } },
    { secrets: { npm: { file: '/npmrc' } } },
  )
  const { services, secrets } = readResolved(body, 'shop').model
  assert.deepEqual([services, secrets], [{ web: { image: 'app', networks: { default: null } } }, {}])
})

test('derived names follow the stack, and all others stay', () => {
  const volumes = { aa: { name: 'dir_aa' }, bb: { name: 'own' }, cc: { name: 'dir_cc', external: true } }
  const read = readResolved(model({ volumes: ['aa:/a', 'bb:/b', 'cc:/c'] }, { name: 'dir', volumes }), 'shop')
  assert.deepEqual(
    Object.values(read.model.volumes).map(({ name }) => name),
    ['shop_aa', 'own', 'dir_cc'],
  )
  assert.match(read.warnings.join('\n'), /^volume dir_aa is called shop_aa .*$/)
})
