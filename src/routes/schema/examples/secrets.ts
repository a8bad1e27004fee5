import { head, ids, readVersionCommand, type Examples } from './example.js'

const secretSpec = { Name: 'db-password', Labels: { tier: 'db' } }
const secret = { ...head(ids.secret, 9, '09:30:03.652'), Spec: secretSpec }

const configSpec = {
  Name: 'web-config',
  Labels: { tier: 'front' },
  // Base64 of `server { listen 80; }`.
  Data: 'c2VydmVyIHsgbGlzdGVuIDgwOyB9Cg==',
}
const config = { ...head(ids.config, 11, '09:30:04.088'), Spec: configSpec }

export const secretExamples: Examples = {
  SecretCreate: { body: { ...secretSpec, Data: 'aHVudGVyMg==' }, response: { ID: ids.secret } },
  SecretList: { query: { filters: '{"name":["db-password"]}' }, response: [secret] },
  SecretInspect: { id: 'db-password', response: secret },
  SecretUpdate: {
    id: 'db-password',
    query: { version: 9 },
    reads: { version: readVersionCommand('/secrets/db-password') },
    body: { ...secretSpec, Labels: { tier: 'db', owner: 'ops' } },
  },
  SecretDelete: { id: 'db-password' },
  ConfigCreate: { body: configSpec, response: { ID: ids.config } },
  ConfigList: { query: { filters: '{"name":["web-config"]}' }, response: [config] },
  ConfigInspect: { id: 'web-config', response: config },
  ConfigUpdate: {
    id: 'web-config',
    query: { version: 11 },
    reads: { version: readVersionCommand('/configs/web-config') },
    body: { Name: 'web-config', Labels: { tier: 'front', owner: 'ops' } },
  },
  ConfigDelete: { id: 'web-config' },
}
