import assert from 'node:assert/strict'
import type { Debian } from '../../lib/hosts/debian.js'
import { request } from '../../lib/clients/http-client.js'

/** The fields that a migration changes, by list. docs/migrate.md names them too. */
const changedFields: Readonly<Record<string, readonly RegExp[]>> = {
  '/swarm': [],
  '/nodes': [/^ManagerStatus\.Leader$/, /^Description\.Engine\.Plugins$/],
  // Docker leaves this copy of the spec empty if the service has no port and no virtual IP.
  '/services': [/^Endpoint\.Spec\.Mode$/],
  '/tasks': [/^Status\.(Timestamp|ContainerStatus|PortStatus)$/, /^Volumes$/, /\.IPAMOptions\.Driver\.Name$/],
  '/networks?filters={"scope":["swarm"]}': [/^Created$/, /^Containers$/],
  '/secrets': [],
  '/configs': [],
}
const changedEverywhere = [/(^|\.)(Version|UpdatedAt)$/, /\.vxlanid_list$/]
/** Fields that Docker 20.10 does not have, with the values that mean the same as their absence. */
const newerDefaults = /(^EnableIPv4 = true|\.NoNewPrivileges = false)$/

interface ApiObject {
  readonly ID?: string
  readonly Id?: string
  readonly Status?: { readonly Addr?: string }
  readonly ManagerStatus?: { readonly Addr: string }
}

/** Reads all objects of the swarm as lines of `LIST ID FIELD = VALUE`, without the fields that a migration changes. */
export async function apiFields(host: Debian, apiVersion: string): Promise<readonly string[]> {
  const read = async ([path, fields]: [string, readonly RegExp[]]) => {
    const socketPath = host.path('run/docker.sock')
    const reply = await request({ socketPath }, 'GET', encodeURI(`/v${apiVersion}${path}`))
    const objects = [reply.json()].flat() as ApiObject[]
    return objects.flatMap((object) =>
      linesOf(withRealAddress(object), [...fields, ...changedEverywhere])
        .filter((line) => !newerDefaults.test(line))
        .map((line) => `${path.replace(/\?.*/, '')} ${object.ID ?? object.Id} ${line}`),
    )
  }
  return (await Promise.all(Object.entries(changedFields).map(read))).flat()
}

export function assertSameFields(actual: readonly string[], expected: readonly string[]): void {
  const only = (these: readonly string[], others: readonly string[], sign: string) =>
    these.filter((line) => !others.includes(line)).map((line) => `${line} (${sign})`)
  const differences = [...only(expected, actual, 'before'), ...only(actual, expected, 'after')].sort()
  assert.ok(differences.length === 0, differences.join('\n'))
}

/** After a restart, Docker can show 0.0.0.0 as the address of its leader. Skep shows the real one. */
function withRealAddress(object: ApiObject): object {
  const { Status, ManagerStatus } = object
  return Status?.Addr === '0.0.0.0'
    ? { ...object, Status: { ...Status, Addr: ManagerStatus?.Addr.split(':')[0] } }
    : object
}

/** Times have milliseconds. An empty list or object counts as absent, as it does for a client in Go. */
function linesOf(value: unknown, changed: readonly RegExp[], path = ''): readonly string[] {
  if (value === null || changed.some((pattern) => pattern.test(path))) return []
  if (typeof value === 'object')
    return Object.entries(value).flatMap(([name, field]) =>
      linesOf(field, changed, path === '' ? name : `${path}.${name}`),
    )
  const isTime = typeof value === 'string' && /^\d{4}-.*Z$/.test(value)
  return [`${path} = ${JSON.stringify(isTime ? new Date(value) : value)}`]
}
