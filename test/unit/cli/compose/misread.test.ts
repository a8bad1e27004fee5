// Files that Compose reads as something else than their author meant. Each is read right, or refused.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { locateProject } from '../../../../src/cli/compose/locate.js'
import { resolveProjectName } from '../../../../src/cli/compose/project-name.js'
import { loadProject } from '../../../../src/cli/compose/project.js'
import { readResolved } from '../../../../src/compose/resolved.js'
import { toStack } from '../../../../src/compose/stack/stack.js'
import { errorText } from '../../../../src/model/errors.js'

type Files = Readonly<Record<string, string | Buffer>>

const web = (keys = '') => `services:\n  web:\n    image: a\n    ${keys}\n`

function locate(files: Files, environment = {}) {
  const readFile = (path: string) => {
    const content = files[path.replace('/app/', '')]
    return content === undefined ? undefined : Buffer.from(content)
  }
  return locateProject({ workingDirectory: '/app', files: [], envFiles: [], environment, readFile })
}

const load = (files: Files, environment = {}) => loadProject({ ...locate(files, environment), profiles: [] })

function refusalOf(action: () => unknown): string {
  try {
    action()
  } catch (error) {
    return errorText(error)
  }
  return assert.fail('it was accepted')
}

/** Projects in which the variable `PW` of a file reaches the service `web`, as a variable or a label. */
const projects: readonly (readonly [what: string, file: string, others: Files])[] = [
  ['.env', '.env', { 'compose.yaml': web('environment: [PW]') }],
  ['a chosen env file', 'a.env', { 'compose.yaml': web('environment: [PW]') }],
  ['env_file', 'web.env', { 'compose.yaml': web('env_file: web.env') }],
  ['label_file', 'web.env', { 'compose.yaml': web('label_file: web.env') }],
  [
    'the .env of an included project',
    'sub/.env',
    { 'compose.yaml': 'include: [sub/b.yaml]', 'sub/b.yaml': web('environment: [PW]') },
  ],
]
const raw = [
  'a raw env_file',
  'web.env',
  { 'compose.yaml': web('env_file: [{ path: web.env, format: raw }]') },
] as const

function passwordIn([, file, others]: (typeof projects)[number], content: string | Buffer) {
  const shell = file === 'a.env' ? { COMPOSE_ENV_FILES: file } : {}
  const service = load({ ...others, [file]: content }, shell).model.services['web']
  return service?.environment?.['PW'] ?? service?.labels?.['PW']
}

for (const project of projects) {
  const [what, file] = project
  test(`in ${what}, a bare $name that is unset is refused with its line, and without the password`, () => {
    for (const line of [
      'PW=k$Xq7fT2mZ',
      'PW="k$Xq7fT2mZ"',
      'PW=${NO:-k$Xq7fT2mZ}',
      'PW=k$Xq7fT2mZ\nXq7fT2mZ=later',
    ]) {
      const text = refusalOf(() => passwordIn(project, `# one\r\nA="two\nthree"\n${line}\n`))
      assert.ok(text.startsWith(`/app/${file}:4: PW: has a $ before a name that is not set`), text)
      assert.match(text, /single quotes.* database already has the cut password/)
      assert.doesNotMatch(text, /Xq7/)
    }
  })

  test(`in ${what}, both cures work, and so do other dollar signs`, () => {
    const values = {
      "'k$Xq7'": 'k$Xq7',
      k$$Xq7: 'k$Xq7',
      '"k\\$Xq7"': 'k$Xq7',
      'k${Xq7}': 'k',
      k$EARLIER$EMPTY: 'k1',
      '${EARLIER:-$NO}': '1',
      '5$ $1 # $NO': '5$ $1',
    }
    for (const [written, value] of Object.entries(values))
      assert.equal(passwordIn(project, `EARLIER=1\nEMPTY=\nPW=${written}`), value)
  })

  test(`in ${what}, a quote does not cut a value`, () => {
    for (const line of ['PW="k"s3cret', "PW='k's3cret\nA=1", "PW='k' s3cret"])
      assert.match(
        refusalOf(() => passwordIn(project, `A=1\n${line}`)),
        /^\S+env:2: (?!.*s3cret).*goes on after its closing quote/,
      )
    const values = {
      "'k\\'s'": "k's",
      '\'"k"s\'': '"k"s',
      '"k" # s': 'k',
      '"k"\nA': 'k',
      '"k"A="s"': 'k',
    }
    for (const [written, value] of Object.entries(values))
      assert.equal(passwordIn(project, `PW=${written}`), value)
  })

  test(`in ${what}, no error shows a value`, () => {
    for (const line of ['PW="s3cret', 'PW=s3cret${', 'P W=s3cret', 's3cret!'])
      assert.match(
        refusalOf(() => passwordIn(project, line)),
        /^\S+env:1: (?!.*s3cret)/,
      )
  })
}

function checkUnset(files: Files): void {
  load(files).variables.checkUnset('web')
}

test('an unset variable in a Compose file neither cuts a value nor empties an argument', () => {
  const cut = ['environment: { A: k$Xq7 }', 'environment: [A=k$Xq7]', 'command: a $Xq7', 'user: $Xq7:1']
  for (const keys of cut) {
    const files = { 'compose.yaml': web(keys) }
    assert.match(
      refusalOf(() => checkUnset(files)),
      /compose.yaml:4: (?!.*Xq7).*has a \$ before a name/,
    )
    assert.deepEqual(load(files).warnings, [])
  }
  const emptied = [
    'command: a -p ${PW} -v',
    'command: a --password=${PW}',
    `entrypoint: [a, -p, '$PW']`,
    `command: sh -c 'a -p "\${PW}"'`,
    `post_start: [{ command: 'a \${PW}' }]`,
  ]
  for (const keys of emptied)
    assert.match(
      refusalOf(() => checkUnset({ 'compose.yaml': web(keys) })),
      /PW is not set, which would leave/,
    )
})

test('other unset variables in a Compose file are accepted, and so are overridden ones', () => {
  const accepted = [
    'environment: [A=$NO]',
    'environment: { A: "k${NO}" }',
    'command: a ${NO:-} b${NO} $$NO ${NO:-$B}',
  ]
  for (const keys of accepted) assert.doesNotThrow(() => checkUnset({ 'compose.yaml': web(keys) }), keys)
  const base = web('command: a ${NO}\n    environment: [A=k$NO]')
  const override = web('command: a\n    environment: { A: b }')
  assert.doesNotThrow(() => checkUnset({ 'compose.yaml': base, 'compose.override.yaml': override }))
})

test('a misread value in an env file is refused only if a service gets it', () => {
  const file = 'HASH=$2y$10$Xq7\nURL=a:${HASH}\nA=1'
  assert.doesNotThrow(() => load({ 'compose.yaml': web('environment: [A]'), '.env': file }))
  const overridden = web('env_file: a.env\n    environment: [HASH=h, URL=u]')
  assert.doesNotThrow(() => load({ 'compose.yaml': overridden, 'a.env': file }))
  const using = { 'compose.yaml': web('environment: [URL]'), '.env': file }
  assert.match(
    refusalOf(() => load(using)),
    /env:1: HASH: has a \$/,
  )
})

test('an unset ${NAME} in an env file is a warning, and a cut password does not hide the name of the project', () => {
  const { warnings } = load({ 'compose.yaml': web(), '.env': 'A=${B}' })
  assert.deepEqual(warnings, ['variable B is not set: /app/.env gets an empty text in its place'])
  const source = locate({ 'compose.yaml': web(), '.env': 'COMPOSE_PROJECT_NAME=shop\nPW=k$Xq7' })
  assert.equal(resolveProjectName(source), 'shop')
})

const otherEncodings = (text: string) => [
  Buffer.from(text, 'latin1'),
  Buffer.from(`\uFEFF${text}`, 'utf16le'),
  Buffer.from(`\uFEFF${text}`, 'utf16le').swap16(),
  Buffer.from(text.replace('üß', ''), 'utf16le'),
]

for (const project of [...projects, raw]) {
  const [what, file] = project
  test(`${what} is UTF-8, with or without a byte order mark`, () => {
    for (const start of ['', '\uFEFF']) assert.equal(passwordIn(project, `${start}PW=grüß\r\n`), 'grüß')
    assert.equal(passwordIn(project, '# old Mac\rPW=grüß\rA=1\r'), 'grüß')
    for (const content of otherEncodings('PW=grüß\n')) {
      const text = refusalOf(() => passwordIn(project, content))
      assert.ok(text.startsWith(`/app/${file}`) && text.includes('UTF-8') && !text.includes('gr'), text)
    }
  })
}

test('every Compose file is UTF-8, with or without a byte order mark', () => {
  const content = web('user: grüß')
  for (const [file, others] of [
    ['compose.yaml', {}],
    ['compose.override.yaml', { 'compose.yaml': web() }],
    ['b.yaml', { 'compose.yaml': 'include: [b.yaml]' }],
    ['b.yaml', { 'compose.yaml': web('extends: { file: b.yaml, service: web }') }],
  ] as const) {
    assert.equal(load({ ...others, [file]: `\uFEFF${content}` }).model.services['web']?.user, 'grüß')
    const withReturns = `# old Mac\r${content.replaceAll('\n', '\r')}`
    assert.equal(load({ ...others, [file]: withReturns }).model.services['web']?.user, 'grüß')
    for (const bytes of otherEncodings(content))
      assert.throws(() => load({ ...others, [file]: bytes }), {
        message: new RegExp(`^/app/${file}.* UTF-8`),
      })
  }
})

test('a secret keeps its bytes', () => {
  const key = Buffer.from([0xef, 0xbb, 0xbf, 0xfc, 0, 0xff])
  const files = { 'compose.yaml': `${web('secrets: [key]')}secrets: { key: { file: key } }`, key }
  assert.equal(toStack(load(files), locate(files).readFile).secrets[0]?.Data, key.toString('base64'))
})

for (const key of ['command', 'entrypoint', 'pre_start', 'post_start', 'pre_stop']) {
  const isHook = key.includes('_')
  const serviceWith = (command: string) => ({
    image: 'a',
    [key]: isHook ? [{ command: 'a' }, { command }] : command,
  })
  const loadWith = (command: string) =>
    load({ 'compose.yaml': JSON.stringify({ services: { web: serviceWith(command) } }) })
  const path = `services.web.${key}${isHook ? '.1.command' : ''}`

  test(`a shell operator in ${key} is refused, also by the API`, () => {
    for (const operator of ['&&', '||', ';', '|', '&', '>', '>>', '<']) {
      const command = `true ${operator} false`
      const start = `${path}: has ${operator}, but no shell runs it`
      const text = refusalOf(() => loadWith(command))
      assert.ok(text.includes(`compose.yaml:1: ${start}`) && text.includes(`sh -c '${command}'`), text)
      const ofApi = refusalOf(() => readResolved({ services: { web: serviceWith(command) } }, 'shop'))
      assert.ok(ofApi.startsWith(start) && ofApi.includes('sh -c') && !ofApi.includes('false'), ofApi)
    }
  })
}

test('the sh -c form of the error runs the whole command', () => {
  const commandOf = (text: string) =>
    load({ 'compose.yaml': web(`command: ${JSON.stringify(text)}`) }).model.services['web']?.command
  const [, form = ''] =
    /write: (.*)\. If/.exec(refusalOf(() => commandOf(`echo 'a  b' \\; &&\necho $$HOME`))) ?? []
  assert.deepEqual(commandOf(form), ['sh', '-c', "echo 'a  b' \\; && echo $HOME"])
  assert.deepEqual(commandOf('x a\\;b "c;d" `a b` $$(c d)'), ['x', 'a;b', 'c;d', '`a b`', '$(c d)'])
})

test('a password that would cut a command is refused, and not shown', () => {
  for (const command of ['redis --requirepass $PW', 'redis --requirepass $PW && true', 'redis "$PW']) {
    const text = refusalOf(() => load({ 'compose.yaml': web(`command: ${command}`) }, { PW: 's3c&ret' }))
    assert.match(text, /^\/app\/compose.yaml:4: services.web.command: (?!.*s3c)/)
  }
})

test('a cut command that would not run is no obstacle', () => {
  const cut = web('command: true && false')
  const commandOf = (files: Files) => load(files).model.services['web']?.command
  assert.deepEqual(commandOf({ 'compose.yaml': cut, 'compose.override.yaml': web('command: "true"') }), [
    'true',
  ])
  assert.deepEqual(commandOf({ 'compose.yaml': web("command: [a, '|']") }), ['a', '|'])
  const inProfile = { 'compose.yaml': `${web()}  tool: { image: a, command: a | b, profiles: [tools] }` }
  assert.deepEqual(Object.keys(load(inProfile).inactive), ['tool'])
  assert.throws(() => load(inProfile, { COMPOSE_PROFILES: 'tools' }), /tool.command: has \|/)
  const heir = web('extends: { file: b.yaml, service: web }')
  assert.throws(() => load({ 'compose.yaml': heir, 'b.yaml': cut }), /b.yaml:4: services.web.command: has &&/)
})
