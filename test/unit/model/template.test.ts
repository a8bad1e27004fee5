import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import {
  TemplateError,
  dummyTemplateContext,
  expandContainerSpec,
  expandPayload,
  type TemplateContext,
} from '../../../src/model/template.js'

const context: TemplateContext = {
  service: { id: 'svc1', name: 'web', labels: { tier: 'front', 'with.dot': 'x', Ärger: 'é€😀' } },
  node: { id: 'node1', hostname: 'box', architecture: 'x86_64', os: 'linux' },
  task: { id: 'task1', name: 'web.3.task1', slot: '3' },
}
const reach = { secrets: { key: 's3cret' }, configs: { 'app.conf': 'a=1' }, env: { HOME: '/root' } }
const expand = (source: string) => expandPayload(source, context, reach)

/** Go's output for each template, recorded by go-templates/record.go. */
const recorded = JSON.parse(readFileSync('test/unit/model/go-templates/recorded.json', 'utf8')) as Readonly<
  Record<string, string>
>

test('11.4 templates are expanded and refused as in Go', () => {
  const outcomeOf = (source: string) => {
    try {
      return expand(source)
    } catch (error) {
      assert.ok(error instanceof TemplateError, `${source}: ${String(error)}`)
      return error.message
    }
  }
  const responses = Object.keys(recorded).map((source) => [source, outcomeOf(source)])
  assert.deepEqual(Object.fromEntries(responses), recorded)
})

test('an endless template is refused', () => {
  const twice = (name: string, next: string) =>
    `{{define "${name}"}}{{template "${next}"}}{{template "${next}"}}{{end}}`
  const names = Array.from({ length: 40 }, (_, at) => `t${at}`)
  for (const [source, message] of [
    ['{{range 1000000000000}}{{end}}', /takes more than 100000 steps$/],
    [
      `${names.map((name, at) => twice(name, `t${at + 1}`)).join('')}{{define "t40"}}{{end}}{{template "t0"}}`,
      /steps$/,
    ],
    ['{{$x := "a"}}{{range 100}}{{$x = print $x $x}}{{end}}', /steps$/],
    ['{{define "a"}}{{template "a"}}{{end}}{{template "a"}}', /too deep or too long$/],
    [`{{${'('.repeat(100_000)}`, /too deep or too long$/],
  ] as const) {
    assert.throws(() => expand(source), { constructor: TemplateError, message })
  }
})

test('11.4 only some fields of a container are templates', () => {
  const t = '{{.Task.Slot}}'
  const spec = expandContainerSpec(
    {
      Image: t,
      Args: [t],
      Labels: { a: t },
      Hostname: t,
      Env: [`A=b=${t}`, t],
      Mounts: [
        {
          Source: t,
          Target: `/${t}`,
          VolumeOptions: { Labels: { a: t }, DriverConfig: { Name: t, Options: { o: t } } },
        },
      ],
    },
    context,
  )
  assert.deepEqual(spec, {
    Image: t,
    Args: [t],
    Labels: { a: t },
    Hostname: '3',
    Env: ['A=b=3', t],
    Mounts: [
      {
        Source: '3',
        Target: '/3',
        VolumeOptions: { Labels: { a: '3' }, DriverConfig: { Name: t, Options: { o: '3' } } },
      },
    ],
  })
})

test('errors name the position of the template', () => {
  const text = 'template: expansion:1: function "x" not defined'
  const cases = [
    [{ Env: ['A={{x}}'] }, `expanding env failed: expanding env "A={{x}}": ${text}`],
    [{ Hostname: '{{x}}' }, `expanding hostname failed: ${text}`],
    [{ Mounts: [{ Source: '{{x}}' }] }, `expanding mounts failed: expanding mount source "{{x}}": ${text}`],
    [
      { Mounts: [{ VolumeOptions: { Labels: { a: '{{x}}' } } }] },
      `expanding mounts failed: expanding volume labels: expanding map entry "a"="{{x}}": ${text}`,
    ],
    [
      { Mounts: [{ VolumeOptions: { DriverConfig: { Options: { a: '{{x}}' } } } }] },
      `expanding mounts failed: expanding volume driver config: expanding map entry "a"="{{x}}": ${text}`,
    ],
  ] as const
  for (const [spec, message] of cases) {
    assert.throws(() => expandContainerSpec(spec, dummyTemplateContext), { message })
  }
})

test("11.5 templates in secrets and configs can read the task's other secrets and configs", () => {
  assert.equal(
    expand('{{secret "key"}} {{config "app.conf"}} {{env "HOME"}}{{env "no"}}'),
    's3cret a=1 /root',
  )
})
