// The requests of the deployer of `shop`, and the mutations with which a search makes them more costly.
import { listLabelNames } from '../../../src/model/labels/index.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { merged, specFields, type SpecField } from '../api/spec-bounds.js'
import { shopService } from '../attacks/escapes.js'
import { below, pick, type Random } from './mutations.js'
import { operationsByRole } from '../api/served-routes.js'

export interface Candidate {
  /** As in `servedRoutes`. */
  readonly operation: string
  readonly query: Readonly<Record<string, string>>
  /** The spec in the body, if the operation takes one. */
  readonly spec: object
  /** The number of services in a stack, and how many earlier ones each depends on. */
  readonly copies: number
  readonly links: number
  /** The mutations so far. */
  readonly history: readonly string[]
}

/** The template that once froze every node. */
const freezingTemplate =
  '{{if ne .Node.ID "nodeid"}}{{$a := printf "%900000s" "€"}}{{range 25000}}{{$b := lt $a $a}}{{end}}{{end}}'

/** Repeated to fill a text. Each is costly for some parser, encoder or regular expression. */
const fillers = [
  'a',
  '€',
  '-',
  '"',
  '\u0001',
  'a ',
  'a,',
  'a.',
  '1',
  '/a',
  '*/1,',
  '{{.Task.Slot}}',
  '{{',
  'other_web ',
]
const patterns = ['(a+)+x', '(.*)*(.*)*x', '(?:a{1,99}){1,99}x', '.'.repeat(500), 'shop_', 'a=b']
const parameters =
  'follow tail since until limit lastHour revision deployment leaveData message url stack'.split(' ')
const filterKeys = ['name', 'id', 'label', 'service', 'node', 'type', 'event', 'desired-state', '_up-to-date']
const labelNames = [
  ...listLabelNames('service'),
  ...listLabelNames('container'),
  'traefik.http.routers.shop_a.rule',
]

const own = { Labels: { [stackLabel]: 'shop' } }
const plainSpecs = {
  service: shopService('shop_new'),
  network: { ...own, Driver: 'overlay' },
  secret: { ...own, Data: 'YQ==' },
  config: { ...own, Data: 'YQ==' },
}

function kindOf(operation: string): SpecField['kind'] | undefined {
  const [, kind] = /^POST \/(service|network|secret|config)s\/(create|:id\/update)$/.exec(operation) ?? []
  return isStack(operation) ? 'service' : (kind as SpecField['kind'] | undefined)
}
const isStack = (operation: string) => /^POST \/skep\/v1\/stacks\/:id\/specs(\/plan)?$/.test(operation)

/** One plain request for each operation of a deployer, one that it may not call, and some known to be costly. */
export function firstCandidates(): readonly Candidate[] {
  const { discover, view, deploy } = operationsByRole
  const plain = (operation: string): Candidate => {
    const kind = kindOf(operation)
    const query = operation.endsWith('logs')
      ? { stdout: '1' }
      : operation === 'GET /events'
        ? { since: '1', until: '2e9' }
        : {}
    return {
      operation,
      query,
      spec: kind === undefined ? {} : plainSpecs[kind],
      copies: 1,
      links: 0,
      history: [],
    }
  }
  const frozen = shopService('shop_new', {
    Mode: { Global: {} },
    container: { Env: [`A=${freezingTemplate}`] },
  })
  const Env = Array.from({ length: 1000 }, (_, at) => `V${at}=${at % 3 === 0 ? '{{.Task.Slot}}' : 'a'}`)
  const manyVariables = shopService('shop_new', { container: { Env } })
  const Mounts = Array.from({ length: 100 }, (_, at) => ({
    Type: 'volume',
    Source: `shop_${at}_{{.Task.Slot}}`,
    Target: `/${at}`,
  }))
  const manyVolumes = shopService('shop_new', {
    Mode: { Replicated: { Replicas: 50 } },
    container: { Mounts },
  })
  // A removal follows each creation.
  const operations = [...discover, ...view, ...deploy].filter((name) => !/^(WS|DELETE) /.test(name))
  return [
    ...[...operations, 'POST /swarm/update'].map(plain),
    { ...plain('POST /services/create'), spec: frozen, history: ['the freezing template'] },
    { ...plain('POST /services/create'), spec: manyVolumes, history: ['50 replicas with 100 volumes each'] },
    ...operations.filter(isStack).flatMap((operation) => [
      { ...plain(operation), copies: 80, links: 12, history: ['80 services with 12 dependencies'] },
      { ...plain(operation), copies: 200, links: 4, history: ['200 services with 4 dependencies'] },
      { ...plain(operation), spec: manyVariables, copies: 14, history: ['14 services with 1000 variables'] },
    ]),
  ]
}

/** A little more than any route accepts. A larger body would only exhaust the memory of the test. */
const maxBodyBytes = 5_000_000

/** Returns a candidate that differs in one thing. */
export function mutate(random: Random, parent: Candidate): Candidate {
  const child = anyMutation(random, parent)
  return child.copies * JSON.stringify(child.spec).length > maxBodyBytes ? mutate(random, parent) : child
}

function anyMutation(random: Random, parent: Candidate): Candidate {
  const kind = kindOf(parent.operation)
  const sizeUpTo = (most: number) =>
    pick(random, [most, most, most + 1, most >> 1, most >> 3, below(random, most)])
  const filler = pick(random, [...fillers, freezingTemplate])
  const text = (length: number) => filler.repeat(Math.max(1, Math.floor(length / filler.length)))
  const changed = (how: string, change: Partial<Candidate>) => ({
    ...parent,
    ...change,
    history: [...parent.history, how],
  })
  const withSpec = (how: string, part: unknown) => changed(how, { spec: merged(parent.spec, part) as object })
  const withQuery = (how: string, part: Candidate['query']) =>
    changed(how, { query: { ...parent.query, ...part } })
  const filled = `of ${JSON.stringify(filler.slice(0, 16))}`

  const parameter = () => {
    const name = pick(random, parameters)
    const value = pick(random, ['1', 'shop', '10000', '100000', 'all', text(sizeUpTo(1500))])
    return withQuery(`${name}=${value.slice(0, 16)}`, { [name]: value })
  }
  const filter = () => {
    const [key, pattern] = [pick(random, filterKeys), pick(random, [...patterns, 'task'])]
    const count = Math.min(sizeUpTo(1000), Math.floor(4000 / pattern.length))
    const values = Array.from({ length: count }, (_, at) => `${pattern}${at || ''}`)
    return withQuery(`${count} filters ${key}=${pattern.slice(0, 16)}`, {
      filters: JSON.stringify({ [key]: values }),
    })
  }
  const field = () => {
    const {
      path,
      bound = 1,
      specWith,
    } = pick(
      random,
      specFields.filter((one) => one.kind === kind),
    )
    const size = bound === 'never' ? 1 : typeof bound === 'number' ? sizeUpTo(bound) : pick(random, bound)
    // The helper pads with `a`, and makes all items of a list equal.
    let count = 0
    const json = JSON.stringify(specWith(size), (key, value: unknown) => {
      if (key === 'Mode' && !path.includes('.Mode')) return undefined
      if (key === 'Data') return Buffer.from(text(Math.min(size, 1_000_000))).toString('base64')
      if (value === 'shop_') return `shop_${count++}`
      return typeof value === 'string' && value.startsWith('shop_aaa')
        ? `shop_=${text(value.length - 6)}`
        : value
    })
    return withSpec(`${path}: ${size} ${filled}`, JSON.parse(json))
  }
  const label = () => {
    const [name, length] = [pick(random, labelNames), pick(random, [16, 1024, 4096, 65_536])]
    return withSpec(`label ${name}: ${length} ${filled}`, { Labels: { [name]: text(length) } })
  }
  const variables = () => {
    const [count, bytes] = [pick(random, [1, 50, 230, 1000]), pick(random, [9000, 38_000, 60_000])]
    const Env = Array.from({ length: count }, (_, at) => `V${at}=${text(bytes / count)}`)
    return withSpec(`${count} variables, ${bytes} ${filled}`, { TaskTemplate: { ContainerSpec: { Env } } })
  }
  const replicas = () => {
    const Replicas = pick(random, [1, 8, 50])
    return withSpec(`${Replicas} replicas`, { Mode: { Replicated: { Replicas } } })
  }
  const stack = () => {
    const [copies, links] = [pick(random, [8, 14, 80, 200]), pick(random, [0, 1, 12])]
    return changed(`${copies} services with ${links} dependencies`, { copies, links })
  }
  if (kind === undefined) return pick(random, [parameter, filter])()
  if (kind !== 'service') return field()
  return pick(random, [
    field,
    field,
    label,
    variables,
    replicas,
    ...(isStack(parent.operation) ? [stack, stack] : []),
  ])()
}

/** The names or IDs of the objects that paths refer to, by the part of the path before them. */
export type Targets = Readonly<Record<string, string>>

/** @param serial makes each write a change. */
export function requestOf(
  { operation, query, spec, copies, links }: Candidate,
  targets: Targets,
  serial: number,
) {
  const [method = '', route = ''] = operation.split(' ')
  const path = route.replace(
    /(\w+)\/(:\w+|\*)/,
    (_all, parent: string) => `${parent}/${targets[parent] ?? 'a'}`,
  )
  const named = (Name: string): ServiceSpec =>
    merged(spec, {
      Name,
      ...(kindOf(operation) === 'service' && { TaskTemplate: { ForceUpdate: serial } }),
    }) as ServiceSpec
  const names = Array.from({ length: copies }, (_, at) => `shop_copy${at}`)
  const dependencies = names.flatMap((serviceName, at) =>
    names.slice(Math.max(0, at - links), at).map((dependsOn) => ({ serviceName, dependsOn, restart: true })),
  )
  const body = isStack(operation)
    ? { services: names.map(named), dependencies }
    : kindOf(operation) && named(route.endsWith('create') ? `shop_new${serial}` : (path.split('/')[2] ?? ''))
  return { method, path, query, body }
}
