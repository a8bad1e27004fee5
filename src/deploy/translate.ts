// Translates a Compose model that was sent to the API into the specs to deploy. This runs in a child process of the
// manager (`translator-main.ts`), which sends its API requests to the manager over IPC.
import { Readable } from 'node:stream'
import { getBody, DockerClient, DaemonError, toDaemonError } from '../client/client.js'
import { imageShape, type ImageInspect } from '../client/responses.js'
import { readResponse, type ApiTransport, type EngineResponse } from '../client/transport.js'
import { Positions, withLocation } from '../compose/positions.js'
import { objectPaths, withModelPath } from '../compose/refusals.js'
import { readResolved } from '../compose/resolved.js'
import type { Value } from '../compose/tree.js'
import { abortable } from '../env/abortable.js'
import { ownValue } from '../env/own.js'
import { badRequest, errorText, type SwarmError } from '../model/errors.js'
import { parseImageReference } from '../model/images/image-reference.js'
import { tryParseJson } from '../model/text/json.js'
import type { Translation, TranslationJob, TranslatorQuestion } from '../routes/compose/messages.js'
import { JsonValueCounter } from '../routes/http/json-values.js'
import type { UserFiles } from './bind-facts.js'
import type { Preparation } from './context.js'
import { ManagerImages, type ImageUser } from './manager-images.js'
import { prepareStack } from './prepare.js'
import { describeVariables } from './variables.js'
import type { Wording } from './wording.js'
import { decodeText } from '../model/text/decode.js'

/** Asks the parent process, skepd, to make an API request or to pull an image, and returns the response. */
type Ask = (question: TranslatorQuestion) => Promise<EngineResponse>

const wording: Wording = {
  pull: 'the parameter pull=true',
  registryAuth: 'the header X-Registry-Config',
  logIn: (registry = 'its registry') => `use a valid login for ${registry}`,
}

/** Limits a model's size, because every manager keeps the model of each deployment in memory. */
const maxModelBytes = 256 * 1024

const noFiles: UserFiles = {
  readFile: () => undefined,
  read: () => ({ kind: 'missing' }),
  realPath: () => undefined,
  identityOf: () => Promise.resolve(undefined),
  birthTimeMs: () => 0,
}

/**
 * Prepares a stack for a caller of the API, as `skep deploy` would on a machine without files.
 * @throws {ComposeError | SwarmError} if the model cannot be deployed.
 */
export async function translate(job: TranslationJob, ask: Ask): Promise<Translation> {
  const { isDeployer, logins, limits } = job
  const sent = withLocation([], new Positions(), () => decodeText(job.model, 'the model'))
  const project = readResolved((tryParseJson(sent) ?? null) as Value, job.stack, job.variables)
  const api = new ManagerClient(transportOver(ask, limits))
  const findLogin = (image: string) => ownValue(logins, parseImageReference(image)?.domain ?? '')
  const user: ImageUser = {
    pullHeaders(image) {
      const login = findLogin(image)
      return Promise.resolve(login === undefined ? {} : { 'X-Registry-Auth': login })
    },
    showStep: <T>(_: unknown, work: () => T) => work(),
  }
  const warnings = [...project.warnings]
  const paths = objectPaths(project.model)
  const keys = Object.keys(project.model.services)
  const { fields: variables } = await describeVariables(api, project, keys, job.options.changeVariable)
  const { stack, draft } = await prepareStack({
    ...user,
    api,
    project,
    options: { ...job.options, variables, withRegistryAuth: true },
    isDeployer,
    images: isDeployer
      ? deployerImages((image) => ask({ image, login: findLogin(image) }))
      : new ManagerImages(api, user),
    files: noFiles,
    wording,
    warn: (text) => warnings.push(text),
  }).catch((error: unknown) => {
    throw withModelPath(error, paths)
  })
  const model = withoutSecrets(sent)
  const isKept = Buffer.byteLength(model) <= maxModelBytes
  if (!isKept) warnings.push(`the model exceeds ${maxModelBytes} bytes, so you cannot read it back`)
  return {
    specs: encodeSpecs(stack, limits),
    model: isKept ? model : undefined,
    paths,
    notes: draft.notes,
    warnings: [...warnings, ...draft.warnings],
  }
}

/**
 * Returns a valid model as JSON, without the contents of its secrets. It also drops the `x-` extensions, because they
 * may hold the YAML anchor from which a secret got its content.
 */
function withoutSecrets(sent: string): string {
  const model = tryParseJson(sent) as { readonly secrets?: Readonly<Record<string, object | null>> | null }
  const secrets = Object.entries(model.secrets ?? {}).map(
    ([key, file]) => [key, { ...file, content: undefined }] as const,
  )
  const sections = Object.fromEntries(Object.entries(model).filter(([key]) => !key.startsWith('x-')))
  return JSON.stringify({ ...sections, ...(model.secrets && { secrets: Object.fromEntries(secrets) }) })
}

/** A client whose errors keep their code and details, so that they can be passed on to the API's caller. */
class ManagerClient extends DockerClient {
  protected override toError(response: EngineResponse): Error {
    const { code, details } = (tryParseJson(response.body) ?? {}) as Partial<SwarmError>
    return new DaemonError(response.status, toDaemonError(response).message, details, code)
  }
}

/** Returns a transport that sends each API request through `ask`. */
function transportOver(ask: Ask, limits: TranslationJob['limits']): ApiTransport {
  const call: ApiTransport['call'] = async ({ method, path, headers, body }, signal) => {
    const json = body === undefined ? undefined : encodeSpecs(body, limits)
    const asked = ask({
      method,
      path,
      json,
      headers: { ...headers, ...(json && { 'Content-Type': 'application/json' }) },
    })
    return signal === undefined ? asked : abortable(signal, asked)
  }
  return {
    call,
    async stream(request, signal) {
      const response = await call(request, signal)
      return { ...response, body: Readable.from(response.body) }
    },
  }
}

/**
 * Encodes specs as JSON. It checks their size in this process, so that skepd never has to parse oversized specs.
 * @throws {SwarmError} InvalidArgument if the specs exceed the limits.
 */
function encodeSpecs(specs: unknown, { bytes, values }: TranslationJob['limits']): Buffer {
  const json = Buffer.from(JSON.stringify(specs))
  const counter = new JsonValueCounter()
  counter.add(json)
  if (json.length <= bytes && counter.count <= values) return json
  throw badRequest(
    `the specs of this model exceed ${bytes} bytes or ${values} JSON values: publish fewer ports, or split the project into several stacks`,
  )
}

/**
 * Replaces `ManagerImages` for a user with the `deploy` role, who may not use the manager's engine. It knows only the
 * images that this deployment has pulled.
 */
function deployerImages(pull: (image: string) => Promise<EngineResponse>): Preparation['images'] {
  const pulled = new Map<string, ImageInspect>()
  const refuse = (image: string) =>
    Promise.reject(
      badRequest(
        `the swarm lacks the image ${image}: upload it to the stack, and add its digest to \`image\``,
      ),
    )
  return {
    find: (image) => Promise.resolve(pulled.get(image)),
    pull: (image) =>
      pull(image)
        .then((response) => void pulled.set(image, readResponse(imageShape, image, getBody(response))))
        .catch(errorText),
    findShippedPaths: () => Promise.reject(badRequest("a deployer may not use the manager's engine")),
    findUserId: refuse,
    store: ({ name }) => refuse(name),
    upload: refuse,
  }
}
