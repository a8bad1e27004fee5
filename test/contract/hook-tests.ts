import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import type { ServiceHook } from '../../src/model/labels/hooks.js'
import type { Controller, DockerExecutor } from '../../src/worker/executor/index.js'
import { eventually } from '../lib/eventually.js'
import { image } from './engine-bed.js'
import { aTask, dependencies } from './executor-suite.js'

const never = new AbortController().signal
const sh = (script: string): ServiceHook => ({ command: ['sh', '-c', script] })
/** Hooks append to this file, and the container prints it at its stop signal. */
const log = '/tmp/log'
const server = `trap 'cat ${log}; exit 3' TERM; echo up; while sleep 0.1; do :; done`

async function readLog(controller: Controller): Promise<string> {
  let text = ''
  for await (const messages of controller.logs({ follow: false, stdout: true, stderr: true }, never))
    for (const { data } of messages) text += data.toString('utf8')
  return text
}

/** Tests `post_start` and `pre_stop` on a real engine. */
export function hookTests(getExecutor: () => DockerExecutor): void {
  async function prepare(
    t: TestContext,
    labels: Readonly<Record<string, readonly ServiceHook[]>>,
    script = server,
    more = {},
  ) {
    const texts = Object.entries(labels).map(([name, hooks]) => [name, JSON.stringify(hooks)] as const)
    const spec = { Image: image, Command: ['sh', '-c', script], Env: ['A=service', 'B=service'] }
    const task = aTask(spec, { labels: { ...more, ...Object.fromEntries(texts) } })
    /** Returns a controller that knows as little as that of a restarted skepd. */
    const adopt = () => getExecutor().controller(task, dependencies())
    const controller = adopt()
    t.after(() => controller.remove(never))
    await controller.prepare(never)
    return { controller, adopt }
  }

  /** Starts a container, and waits until it has installed its signal handler. */
  async function start(controller: Controller): Promise<void> {
    await controller.start(never)
    await eventually('the start', async () => (await readLog(controller)).startsWith('up\n'))
  }

  it('run their hooks in order, each with its user, directory and variables', async (t) => {
    const { controller } = await prepare(t, {
      'skep.post-start': [
        sh(`sleep 0.2; echo first $(id -u) > ${log}; chmod 666 ${log}`),
        {
          ...sh(`echo $(id -u) $PWD $A $B >> ${log}`),
          user: '7',
          working_dir: '/tmp',
          environment: { B: 'own' },
        },
      ],
      'skep.pre-stop': [sh(`sleep 0.2; echo last >> ${log}`)],
    })
    await start(controller)
    await controller.shutdown(never)
    assert.equal(await readLog(controller), 'up\nfirst 0\n7 /tmp service own\nlast\n')
    assert.equal(controller.preStopError, undefined)
  })

  it('give a privileged hook more capabilities', async (t) => {
    const hook = sh(`grep CapEff /proc/self/status >> ${log}`)
    const { controller } = await prepare(t, { 'skep.post-start': [hook, { ...hook, privileged: true }] })
    await start(controller)
    await controller.shutdown(never)
    const [, plain = '', privileged = ''] = (await readLog(controller)).split('\n')
    assert.ok(privileged > plain, `${plain}, ${privileged}`)
  })

  it('stop and fail if a post_start hook fails', async (t) => {
    const hooks = [sh('true'), sh('sleep 0.2; echo no disk >&2; exit 4'), sh(`echo later >> ${log}`)]
    const { controller } = await prepare(t, { 'skep.post-start': hooks })
    const message = 'post_start hook 2 exited with code 4: no disk'
    await assert.rejects(controller.start(never), { message, failure: 'hook', temporary: false })
    assert.equal((await controller.containerStatus())?.pid, 0)
    assert.doesNotMatch(await readLog(controller), /later/)

    const missing = await prepare(t, { 'skep.post-start': [{ command: ['/no/such/program'] }] })
    await assert.rejects(missing.controller.start(never), { failure: 'hook' })
  })

  it('finish a one-off command, although a post_start hook fails', async (t) => {
    const hooks = { 'skep.post-start': [sh('exit 1')] }
    const script = "trap 'echo stopped' TERM; sleep 5; echo end"
    const { controller } = await prepare(t, hooks, script, { 'skep.one-off': 'web' })
    await assert.rejects(controller.start(never), { failure: 'hook' })
    assert.equal(await readLog(controller), 'end\n')
  })

  it('report their own exit if they end during a hook', async (t) => {
    const { controller } = await prepare(t, { 'skep.post-start': [sh('sleep 100')] }, 'sleep 1; exit 5')
    await controller.start(never)
    await assert.rejects(controller.wait(never), { exitCode: 5 })
  })

  it('repeat no hook after a restart of skepd, and wait for the one that runs', async (t) => {
    const slow = sh(`echo second >> ${log}; echo waits > /proc/1/fd/1; sleep 2; echo out; echo end >> ${log}`)
    const hooks = [sh(`echo first >> ${log}`), slow, sh(`echo third >> ${log}`)]
    const { controller, adopt } = await prepare(t, { 'skep.post-start': hooks })
    const crash = new AbortController()
    const interrupted = assert.rejects(controller.start(crash.signal))
    await eventually('the second hook', async () => (await readLog(controller)).includes('waits'))
    crash.abort()
    await interrupted

    await adopt().start(never)
    await adopt().start(never)
    await adopt().shutdown(never)
    assert.match(await readLog(controller), /^(up\nwaits|waits\nup)\nfirst\nsecond\nend\nthird\n$/)
  })

  it('get their stop signal even if a pre_stop hook fails', async (t) => {
    const hooks = [sh(`echo first > ${log}; exit 6`), sh(`echo later >> ${log}`)]
    const { controller } = await prepare(t, { 'skep.pre-stop': hooks })
    await start(controller)
    await controller.shutdown(never)
    assert.equal(await readLog(controller), 'up\nfirst\n')
    assert.equal(controller.preStopError?.message, 'pre_stop hook 1 exited with code 6')
  })

  it('may be ended by a pre_stop hook', async (t) => {
    const { controller } = await prepare(t, { 'skep.pre-stop': [sh('kill 1; sleep 100')] })
    await start(controller)
    await controller.shutdown(never)
    assert.equal(controller.preStopError, undefined)
  })
}
