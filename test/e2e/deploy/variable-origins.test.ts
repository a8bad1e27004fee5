// The ordinary steps of a team lose, replace and print no variable. Each test follows the advice of its refusal.
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { dummyTemplateContext, expandContainerSpec } from '../../../src/model/services/template.js'
import { splitPair } from '../../../src/model/text/key-value.js'
import { runProgram } from '../../lib/clients/skep-cli.js'
import { skepPath } from '../../lib/cluster/programs.js'
import { reservePort } from '../../lib/cluster/reserve-port.js'
import { Skepd } from '../../lib/cluster/skepd.js'
import { addUser, callAs, callAsRoot, ok } from '../../lib/cluster/users.js'
import { eventually } from '../../lib/eventually.js'

type Shell = Readonly<Record<string, string>>

/** A directory with a Compose project of one service, `web`. */
class Checkout {
  readonly name: string
  readonly directory: string
  readonly #skepd: Skepd

  constructor(skepd: Skepd, root: string, name: string) {
    this.#skepd = skepd
    this.name = name
    this.directory = join(root, name)
    mkdirSync(this.directory)
  }

  path(file: string): string {
    return join(this.directory, file)
  }

  write(file: string, text: string): void {
    writeFileSync(this.path(file), text)
  }

  compose(web: object, more: object = {}): void {
    const deploy = { update_config: { monitor: '1ms' } }
    this.write(
      'compose.yaml',
      JSON.stringify({ services: { web: { image: 'app:1', deploy, ...web } }, ...more }),
    )
  }

  async run(command: string, shell: Shell = {}) {
    const args = [skepPath, '--project-directory', this.directory, ...command.split(' ')]
    const { code, stdout, stderr } = await runProgram(process.execPath, args, {
      DOCKER_HOST: this.#skepd.host,
      ...shell,
    })
    return { code, stdout, output: stdout + stderr }
  }

  async ok(command: string, shell?: Shell): Promise<string> {
    const { code, output } = await this.run(command, shell)
    assert.ok(code === 0 || code === 10, output)
    return output
  }

  async refused(command: string, reason: RegExp, shell?: Shell): Promise<string> {
    const { code, output } = await this.run(command, shell)
    assert.equal(code, 1, output)
    assert.match(output, reason)
    return output
  }

  pipe(input: string, command: string): void {
    const args = [skepPath, '--project-directory', this.directory, ...command.split(' ')]
    const env = { ...process.env, DOCKER_HOST: this.#skepd.host }
    const { status, stderr } = spawnSync(process.execPath, args, { input, env, encoding: 'utf8' })
    assert.equal(status, 0, stderr)
  }

  /** Returns the variables as the container gets them. */
  async environment(): Promise<Shell> {
    const { Spec } = await ok<{ Spec: ServiceSpec }>(
      callAsRoot(this.#skepd),
      'GET',
      `/services/${this.name}_web`,
    )
    const { Env = [] } = expandContainerSpec(Spec.TaskTemplate?.ContainerSpec ?? {}, dummyTemplateContext)
    return Object.fromEntries(Env.map(splitPair))
  }
}

test('the variables of a team', async (t) => {
  const skepd = await Skepd.start({ engine: 'simulated' })
  const root = mkdtempSync(join(tmpdir(), 'skep-origins-'))
  t.after(() => skepd.stop())
  t.after(() => rmSync(root, { recursive: true }))
  const admin = callAsRoot(skepd)
  await ok(admin, 'POST', '/swarm/init', { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' })
  const checkout = (name: string) => new Checkout(skepd, root, name)

  await t.test('no variable vanishes because its env file is absent', async () => {
    const shop = checkout('absent')
    shop.compose({ env_file: '.env' })
    shop.write('.env', 'A=1\nB=2\nC=3\n')
    await shop.ok('deploy -d')
    await shop.ok('env set A=1')
    rmSync(shop.path('.env'))
    await shop.refused('deploy -d', /would lose the variables B, C.* env set'.*--change-variable B/)

    shop.write('.env', 'A=1\nB=2\nC=3\n')
    await shop.refused('deploy -d', /does not read the variables B, C from .env.* env import .env'/)
    await shop.ok(`env import ${shop.path('.env')}`)
    rmSync(shop.path('.env'))
    await shop.ok('deploy -d')
    await shop.ok('env rm C')
    await shop.ok('deploy -d')
    assert.deepEqual(await shop.environment(), { A: '1', B: '2' })
  })

  await t.test('a default does not take the place of a value', async () => {
    const shop = checkout('default')
    shop.compose({ environment: { PW: '${ADMIN_PW:-admin}' } })
    await shop.ok('deploy -d', { ADMIN_PW: 'hunter2' })
    const reason = /would lose the variable ADMIN_PW.*--change-variable ADMIN_PW/
    await shop.refused('deploy -d', reason)
    await shop.refused('up -d', reason, { ADMIN_PW: '' })
    assert.deepEqual(await shop.environment(), { PW: 'hunter2' })
    await shop.ok('deploy -d --change-variable ADMIN_PW')
    assert.deepEqual(await shop.environment(), { PW: 'admin' })
  })

  await t.test('nothing local replaces or extends the stored variables by accident', async () => {
    const shop = checkout('colleague')
    shop.compose({ env_file: '.env', environment: { VERSION: '${TAG:-1}', KEY: '${SECRET_KEY}' } })
    await shop.ok('env set SECRET_KEY=production')
    await shop.ok('deploy -d')
    shop.write('.env', 'SECRET_KEY=dev\nDEBUG=true\nTAG=dev\n')
    const output = await shop.ok('deploy -d', { TAG: '7' })
    const expected = { KEY: 'production', SECRET_KEY: 'production', VERSION: '7' }
    assert.deepEqual(await shop.environment(), expected)
    assert.match(output, /your .env does not count for DEBUG, SECRET_KEY\./)

    const shell = { TAG: '7', SECRET_KEY: 'dev' }
    await shop.refused('deploy -d', /stores the variable SECRET_KEY.*store it with 'skep .*env set'/, shell)
    await shop.ok('env set SECRET_KEY=dev')
    await shop.ok('deploy -d', shell)
    assert.equal((await shop.environment())['KEY'], 'dev')
  })

  await t.test("a colleague's own env file swaps nothing, but a committed one may change", async () => {
    const [ann, bob] = [checkout('ann'), checkout('bob')]
    for (const clone of [ann, bob]) clone.compose({ env_file: 'prod.env' }, { name: 'ann' })
    await ann.ok('env set KEY=production')
    for (const stripe of ['old', 'live']) {
      ann.write('prod.env', `STRIPE=${stripe}\nMAIL=a\n`)
      await ann.ok('deploy -d')
    }
    execFileSync('git', ['init', '--quiet'], { cwd: bob.directory })
    bob.write('prod.env', 'STRIPE=test\n')
    await bob.refused('deploy -d', /would change the variables MAIL, STRIPE .*not in Git.*get the file/)
    assert.deepEqual(await ann.environment(), { MAIL: 'a', STRIPE: 'live' })
    execFileSync('git', ['add', 'prod.env'], { cwd: bob.directory })
    await bob.ok('deploy -d')
    assert.deepEqual(await ann.environment(), { STRIPE: 'test' })
  })

  await t.test('the stored variables can take over from any env file', async () => {
    const shop = checkout('imported')
    shop.compose({ env_file: 'prod.env' })
    shop.write('prod.env', 'A=1\nB=2\n')
    await shop.ok('deploy -d')
    await shop.ok(`env import ${shop.path('prod.env')}`)
    rmSync(shop.path('prod.env'))
    await shop.refused('deploy -d', /cannot find .*prod.env: .*write `env_file: .env`/)
    shop.write('prod.env', '')
    const advice = await shop.refused('deploy -d', /would lose the variables A, B, .*write `env_file: .env`/)
    assert.doesNotMatch(advice, /env set/)
    shop.compose({ env_file: '.env' })
    await shop.ok('deploy -d')
    assert.deepEqual(await shop.environment(), { A: '1', B: '2' })
  })

  await t.test('an error does not print a stored value', async () => {
    const shop = checkout('invalid')
    shop.compose({})
    await shop.ok('env set PW=Sesame-0pen')
    for (const web of [{ image: 'r/${PW}' }, { mem_limit: '${PW}' }]) {
      shop.compose(web)
      assert.doesNotMatch(await shop.refused('deploy -d', /\(hidden\)/), /sesame/i)
    }
  })

  await t.test("a tag from CI's shell is not to be stored, and a task gets the deployed image", async () => {
    const shop = checkout('tagged')
    const image = 'app:${TAG:-1}'
    const web = { image, environment: { PW: '${PW:-admin}' } }
    shop.write('compose.yaml', JSON.stringify({ services: { web, migrate: { image, profiles: ['tools'] } } }))
    await shop.ok('deploy -d', { TAG: '7', PW: 'x' })
    await shop.refused('deploy -d', /the variable TAG, [^:]*: set each in your shell again/, { PW: 'x' })
    for (const key of ['web', 'migrate'])
      assert.match(await shop.ok(`run -d ${key} true`, { PW: 'x' }), /Running .*app:7/)
    await shop.refused('run -d web true', /would lose the variables PW, TAG/)
    await shop.ok('deploy -d', { TAG: '8', PW: 'x' })
  })

  await t.test('an automatic rollback restores the values that have worked, and says so', async () => {
    const shop = checkout('rollback')
    const release = (image: string) => shop.compose({ image, command: '${START}', env_file: '.env' })
    release('app:1')
    await shop.ok('env set START=/bin/serve')
    await shop.ok('deploy')
    release('app:2')
    await shop.ok('env set START=/bin/false')
    const { code, output } = await shop.run('deploy --timeout 20s')
    assert.deepEqual(await shop.environment(), { START: '/bin/serve' })
    assert.equal(code, 2, output)
    assert.match(output, /has restored the earlier value of START/)
  })

  await t.test('a reference stays a reference', async () => {
    const shop = checkout('reference')
    shop.compose({ env_file: '.env' })
    shop.write('.env', "DB_PASSWORD=first\nURL=db://app:${DB_PASSWORD}@db/$$x\nTEXT='${DB_PASSWORD}'\n")
    await shop.ok(`env import ${shop.path('.env')}`)
    rmSync(shop.path('.env'))
    shop.pipe('sec$ond\n', 'env set DB_PASSWORD')
    await shop.ok('deploy -d')
    const expected = { DB_PASSWORD: 'sec$ond', TEXT: '${DB_PASSWORD}', URL: 'db://app:sec$ond@db/$x' }
    assert.deepEqual(await shop.environment(), expected)
    await shop.refused('env rm DB_PASSWORD', /URL refers to DB_PASSWORD: change or remove URL too/)
    await shop.ok('env rm DB_PASSWORD URL')
  })

  await t.test(
    'an import fails if its file chooses the project, and each command sees the result',
    async () => {
      const shop = checkout('directory')
      const web = { environment: { PW: '${PW:?}' } }
      const importing = `env import ${shop.path('.env')}`
      shop.compose(web)
      shop.write('.env', 'COMPOSE_PROJECT_NAME=named\nPW=hunter2\n')
      await shop.refused(importing, /nothing is stored.*Write `name: named` in the Compose file/)
      shop.compose(web, { name: '${PROJECT}' })
      shop.write('.env', 'PROJECT=named\nPW=hunter2\n')
      await shop.refused(importing, /nothing is stored.*Write `name: named` in the Compose file/)

      shop.compose(web, { name: 'named' })
      shop.write('.env', 'COMPOSE_DISABLE_ENV_FILE=0\nPW=hunter2\n')
      const advice = await shop.refused(importing, /nothing is stored.*grep/)
      const [, filter = ''] = /with: (grep .*) \| skep .*env import -/.exec(advice) ?? []
      shop.pipe(spawnSync('sh', ['-c', filter], { encoding: 'utf8' }).stdout, 'env import -')
      rmSync(shop.path('.env'))
      assert.match(await shop.ok('config'), /name: named.*PW: hunter2/s)
    },
  )

  await t.test('a value arrives whole, and its export reads back unchanged', async () => {
    const [shop, other] = [checkout('whole'), checkout('exported')]
    const key = '-----BEGIN KEY-----\r\nabc\n-----END KEY-----\n'
    const TEXT = `{{.Node.ID}} {{ title }} {{secret "x"}} 'a' "b" \\n $HOME \${C} # d\\`
    for (const project of [shop, other]) project.compose({ env_file: '.env' })
    shop.pipe(key, 'env set KEY')
    shop.pipe(`${TEXT}\n`, 'env set TEXT')
    shop.pipe('A=<${TEXT}>', 'env import -')
    await shop.ok('deploy -d')
    const expected = { A: `<${TEXT}>`, KEY: key, TEXT }
    assert.deepEqual(await shop.environment(), expected)

    const { stdout: exported } = await shop.run('env export')
    other.pipe(exported, 'env import -')
    await other.ok('deploy -d')
    assert.deepEqual(await other.environment(), expected)
    assert.equal((await other.run('env export')).stdout, exported)
  })

  await t.test('no plan, history or warning prints a stored value', async () => {
    const shop = checkout('printed')
    shop.compose({ command: 'serve --requirepass ${PW} --licence=${PW}', labels: { note: 'is ${PW}' } })
    await shop.ok('deploy -d', { PW: 'sesame0' })
    let output = ''
    for (const password of ['sesame1', 'sesame2']) {
      await shop.ok(`env set PW=${password}`)
      output += await shop.ok('deploy --dry-run --format json')
      output += await shop.ok('deploy -d')
    }
    for (const command of ['history', 'history web', 'status']) {
      for (const format of ['', ' --format json']) output += (await shop.run(command + format)).output
    }
    assert.doesNotMatch(output, /sesame/)
    assert.match(output, /--requirepass.{1,4}\(hidden\)/)

    const port = await reservePort()
    await shop.ok(`label skep.access.listen=:${port}`)
    const viewer = callAs(await addUser(skepd, 'viewer', 'view', ['printed']), { host: '127.0.0.1', port })
    await eventually('the port for users', () => ok(viewer, 'GET', '/skep/v1/whoami'))
    const { text } = await viewer('GET', '/skep/v1/services/printed_web/history')
    assert.match(text, /--licence=\(hidden\)/)
    assert.doesNotMatch(text, /sesame[12]/)
  })

  await t.test('an unset variable neither cuts a value nor empties an argument', async () => {
    const shop = checkout('unset')
    shop.compose({ environment: { POSTGRES_PASSWORD: 'k$Xq7f' } })
    assert.doesNotMatch(await shop.refused('deploy -d', /compose.yaml:1: .*write \$\$ for each \$/), /Xq7f/)
    const environment = { POSTGRES_PASSWORD: 'k$$Xq7f' }
    shop.compose({ environment, command: 'serve --requirepass ${PW}' })
    await shop.refused('deploy -d', /PW is not set, which would leave an argument empty.*write \$\{PW:-\}/)
    shop.compose({ environment, command: 'serve --requirepass ${PW:-}' })
    await shop.ok('deploy -d')
    assert.deepEqual(await shop.environment(), { POSTGRES_PASSWORD: 'k$Xq7f' })
  })

  await t.test('only a used value is refused, and nothing blocks a stop', async () => {
    const shop = checkout('unused')
    shop.compose({ environment: { A: '${A}' } })
    shop.write('.env', 'A=1\nHASH=$2y$10$Xq7fT2mZ\nQUOTED="k"s\n')
    await shop.ok('deploy')
    shop.compose({ environment: { A: '${HASH}' } })
    await shop.refused('deploy', /HASH: has a \$ before a name that is not set/)

    shop.compose({ env_file: 'missing.env', ports: ['${PORT:?}:80'], environment: { A: '${HASH}' } })
    shop.write('.env', 'HASH=$2y$10$Xq7fT2mZ\nno assignment\n')
    await shop.ok('stop')
    assert.match(await shop.ok('down --volumes --yes'), /Removed stack unused/)
  })

  await t.test('a model of the API meets the same rule', async () => {
    const shop = checkout('model')
    shop.compose({ env_file: '.env', environment: { URL: 'db://app:${PW}@db' } })
    await shop.ok('env set PW=production KEY=production')
    await shop.ok('deploy -d')
    const send = (environment: object, query = '') =>
      admin('POST', `/skep/v1/stacks/model${query}`, { services: { web: { image: 'app:1', environment } } })
    const whole = { KEY: '${KEY}', PW: '${PW}', URL: 'db://app:${PW}@db' }

    const replaced = await send({ ...whole, KEY: 'dev' })
    assert.match(replaced.text, /stores the variable KEY, .* add `changeVariable` with KEY/)
    assert.match((await send({ PW: '${PW}', URL: whole.URL })).text, /would lose the variable KEY/)
    assert.equal((await send(whole)).status, 200)
    await shop.ok('env rm KEY')
    assert.match((await send({ ...whole, KEY: '${KEY:-dev}' })).text, /would lose the variable KEY/)
    assert.equal((await shop.environment())['KEY'], 'production')
    assert.equal((await send({ ...whole, KEY: '${KEY:-dev}' }, '?changeVariable=KEY')).status, 200)
  })
})
