import { filters, get, post, v, type Context, type Step } from '../script.js'
import { cases, fullImage, fullImageConfig, idOf, payloads, type Case } from './cases.js'

interface TaskView {
  readonly ID: string
  readonly DesiredState: string
  readonly Status: {
    readonly State: string
    readonly Err?: string
    readonly ContainerStatus?: { readonly ContainerID: string }
  }
}

/** Waits until a task of the service reaches the case's state, and saves the IDs of the task and its container. */
function taskOf({ name, state = 'running' }: Case): (c: Context) => Promise<void> {
  const path = `${v}/tasks?${filters({ service: [name] })}`
  // The orchestrator updates the desired state shortly after the agent reports that the task has ended.
  const hasSettled = ({ Status, DesiredState }: TaskView) =>
    Status.State === 'running' || (endStates.includes(Status.State) && DesiredState === 'shutdown')
  return async (c) => {
    await c.until(`a task of ${name}`, path, (body) => (body as TaskView[]).some(hasSettled))
    const task = ((await c.get(path)) as TaskView[]).find(hasSettled)
    const { State, Err = '', ContainerStatus } = task?.Status ?? { State: 'gone' }
    if (State !== state) throw new Error(`the task of ${name} is ${State}, not ${state}: ${Err}`)
    const id = ContainerStatus?.ContainerID ?? ''
    if (id !== '') c.save(`container:${name}`, id)
    c.save(`task:${name}`, task?.ID ?? '')
  }
}

const endStates = ['complete', 'failed', 'rejected']
const containerMembers = 'Name Path Args Config HostConfig Mounts RestartCount AppArmorProfile'.split(' ')

function createStep({ name, container, template, service }: Case): Step {
  const spec = {
    Name: name,
    TaskTemplate: {
      ContainerSpec: { Image: 'busybox:latest', Command: ['sleep', '1000'], ...container },
      ...template,
    },
    ...service,
  }
  const withIds = (c: Context): unknown =>
    JSON.parse(JSON.stringify(spec), (_key, value: unknown) => {
      const payload = payloads.find((one) => value === idOf(one.name))
      return payload === undefined ? value : c.id(payload.name)
    })
  return post(`create service ${name}`, `${v}/services/create`, withIds, { save: `service:${name}` })
}

const payloadSteps = payloads.map(({ kind, name, text, isTemplate }) => {
  const spec = {
    Name: name,
    Data: Buffer.from(text).toString('base64'),
    ...(isTemplate && { Templating: { Name: 'golang' } }),
  }
  return post(`create ${name}`, `${v}/${kind}/create`, spec, { save: name })
})

function lookSteps(one: Case): Step[] {
  const { name, files = [], volumes = [], state } = one
  const container = (c: Context) => `${v}/containers/${c.id(`container:${name}`)}`
  const hasContainer = state !== 'rejected'
  return [
    get(`task of ${name}`, (c) => `${v}/tasks/${c.id(`task:${name}`)}`, {
      before: taskOf(one),
      pick: ['Status', 'DesiredState', 'Slot', 'Spec'],
    }),
    ...(hasContainer
      ? [
          get(`container of ${name}`, (c) => `${container(c)}/json`, {
            pick: containerMembers,
          }),
        ]
      : []),
    ...files.map((file) => fileStep(file, name, container)),
    ...volumes.map((volume) =>
      get(`volume ${volume}`, `${v}/volumes/${volume}`, { pick: ['Name', 'Driver', 'Labels', 'Options'] }),
    ),
  ]
}

/** Records a file as the container sees it: type, mode, owner, mount options and content. */
function fileStep(file: string, name: string, container: (c: Context) => string): Step {
  const script = [
    `stat -c '%F %a %u:%g' ${file}`,
    `awk '$5 == "${file}" { print $6 }' /proc/self/mountinfo`,
    `test -d ${file} || cat ${file}`,
  ].join('; ')
  const exec = async (c: Context) => {
    const body = { Cmd: ['sh', '-c', script], AttachStdout: true, AttachStderr: true, Tty: true }
    const made = await c.request('POST', `${container(c)}/exec`, { body })
    return `${v}/exec/${(made.json() as { Id: string }).Id}/start`
  }
  return post(`file ${file} of ${name}`, exec, { Detach: false, Tty: true })
}

/** Creates the test image from a container that never ran. */
const imageStep = post(
  'create image',
  async (c) => {
    const made = await c.request('POST', `${v}/containers/create`, { body: { Image: 'busybox:latest' } })
    const [repo = '', tag = ''] = fullImage.split(':')
    const query = new URLSearchParams({ container: (made.json() as { Id: string }).Id, repo, tag })
    return `${v}/commit?${query.toString()}`
  },
  fullImageConfig,
  { save: 'image' },
)

/**
 * Network cases run last: the first network changes the node, and dockerd may then reject tasks with generic resources.
 */
const networked = cases.filter(({ name }) => name === 'networked')
const plain = cases.filter((one) => !networked.includes(one))

/** Steps that create each case's service, and then inspect the container that the engine runs for it. */
export const containerSteps: readonly Step[] = [
  post(
    'init',
    `${v}/swarm/init`,
    (c: Context) => ({ ListenAddr: c.listenAddr, AdvertiseAddr: c.listenAddr }),
    { save: 'node' },
  ),
  imageStep,
  ...payloadSteps,
  ...plain.map(createStep),
  ...plain.flatMap(lookSteps),
  post('create network', `${v}/networks/create`, { Name: 'overlay1', Driver: 'overlay' }),
  ...networked.map(createStep),
  ...networked.flatMap(lookSteps),
]
