import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { TSchema } from 'typebox'
import { buildContainerConfig } from '../../../../src/worker/executor/container-config.js'
import { optionNames } from '../../../../src/model/labels/container-options.js'
import { TaskSpecSchema } from '../../../../src/model/spec/index.js'
import { containerDifferences } from '../../../conformance/containers/accepted.js'
import { cases } from '../../../conformance/containers/cases.js'
import { newerCases } from '../../../conformance/containers/newer.js'
import { dependencies, task } from './builders.js'

for (const { name, container, template, config, hostConfig } of newerCases) {
  test(`a container matches that of a current Docker: ${name}`, () => {
    const serviceAnnotations = { name: 'web', labels: { path: '/of/label' } }
    const made = task(container ?? {}, { serviceAnnotations }, template)
    const { HostConfig, ...rest } = buildContainerConfig(made, dependencies)
    assertFields(rest, config)
    assertFields(HostConfig ?? {}, hostConfig)
  })
}

function assertFields(actual: object, expected: object = {}): void {
  const fields = Object.entries(actual).filter(([key]) => key in expected)
  assert.deepEqual(Object.fromEntries(fields), expected)
}

interface Row {
  readonly fields: readonly string[]
  readonly container: string
  readonly since: string
}

const page = readFileSync('docs/contributing/container-fields.md', 'utf8')
/** The table's rows. They omit the prefix `ContainerSpec.`, because no field name also exists in the task template. */
const rows: readonly Row[] = [
  ...section('Field by field').matchAll(/^\| (`.*?`) \| (.*?) \| (.*?) \|/gm),
].map(([, fields = '', container = '', since = '']) => ({
  fields: [...fields.matchAll(/`([\w.]+)`/g)].map((match) => match[1] ?? ''),
  container,
  since,
}))

function section(title: string): string {
  return page.split(/^## /m).find((text) => text.startsWith(title)) ?? ''
}

interface SchemaNode {
  readonly type?: string
  readonly properties?: Readonly<Record<string, SchemaNode>>
  readonly items?: SchemaNode
}

function leavesOf({ properties, items }: SchemaNode, path = ''): readonly string[] {
  if (items !== undefined) return leavesOf(items, path)
  const fields = Object.entries(properties ?? {})
  if (fields.length === 0) return [path]
  return fields.flatMap(([name, field]) =>
    leavesOf(field, path === '' || path === 'ContainerSpec' ? name : `${path}.${name}`),
  )
}

function rowOf(leaf: string): Row | undefined {
  const covers = (field: string) => leaf === field || leaf.startsWith(`${field}.`)
  const longest = ({ fields }: Row) => Math.max(...fields.filter(covers).map((field) => field.length))
  return rows.filter(({ fields }) => fields.some(covers)).sort((a, b) => longest(b) - longest(a))[0]
}

/** Returns the fields that a spec sets, named as in docs/contributing/container-fields.md. */
function fieldsIn(value: unknown, path = ''): readonly string[] {
  if (Array.isArray(value)) return value.flatMap((item) => fieldsIn(item, path))
  if (typeof value !== 'object' || value === null) return value === undefined ? [] : [path]
  const fields = Object.entries(value).flatMap(([name, field]) =>
    fieldsIn(field, path === '' ? name : `${path}.${name}`),
  )
  return [path, ...fields]
}

const taskSpec: TSchema = TaskSpecSchema
const leaves = leavesOf(taskSpec)

test('docs/contributing/container-fields.md has a row for each task field, and no other rows', () => {
  assert.deepEqual(
    leaves.filter((leaf) => rowOf(leaf) === undefined),
    [],
  )
  const isField = (field: string) => leaves.some((leaf) => leaf === field || leaf.startsWith(`${field}.`))
  const known = rows.flatMap(({ fields }) => fields).filter((field) => !field.startsWith('EndpointSpec'))
  assert.deepEqual(
    known.filter((field) => !isField(field)),
    [],
  )
})

test('a case covers each field that reaches the container, on a real engine if it supports the field', () => {
  const shownBy = (list: readonly { container?: object; template?: object }[]) =>
    new Set(list.flatMap(({ container, template }) => [...fieldsIn(container), ...fieldsIn(template)]))
  const live = shownBy(cases)
  const newer = shownBy(newerCases)
  const unseen = leaves.filter((leaf) => {
    const { container = '', since = '' } = rowOf(leaf) ?? {}
    return !container.startsWith('nothing') && !(since === '' ? live : newer).has(leaf)
  })
  assert.deepEqual(unseen, [])
})

test('docs/contributing/container-fields.md has a row for each accepted difference, and no old ones', () => {
  const named = [...section('Differences').matchAll(/^\| `([a-z0-9-]+)` \|/gm)].map((match) => match[1] ?? '')
  const accepted = [...containerDifferences, ...newerCases.flatMap((one) => one.accepted ?? [])]
  assert.deepEqual(named.toSorted(), accepted.map(({ name }) => name).toSorted())
})

test('docs/reference/containers.md has the labels that stand for flags of docker run', () => {
  const named = [
    ...readFileSync('docs/reference/containers.md', 'utf8').matchAll(/^\| `(skep\.[a-z-]+)` \|/gm),
  ].map((match) => match[1])
  assert.deepEqual(
    named,
    optionNames.map((name) => `skep.${name}`),
  )
})
