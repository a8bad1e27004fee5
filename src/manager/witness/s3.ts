import aws4 from 'aws4'
import { withDeadline } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import { newId } from '../../env/id.js'
import type { Web, WebResponse } from '../../env/web.js'
import { formatTime } from '../../model/text/time.js'
import type { ObjectStore, ObjectVersion } from '../../raft/bucket/index.js'

/** A lost request must end early enough for a second try, before the leader gives up on the witness. */
const requestTimeoutMs = 3000

type RequestArgs = [method: string, name: string, headers?: Readonly<Record<string, string>>, body?: string]

/** A directory in a bucket, and the login for it. */
export interface S3Directory {
  /** Such as `https://s3.example.org/bucket/directory`. */
  readonly url: string
  readonly credentials: aws4.Credentials
  /** If absent, the client takes it from an AWS host name, or from the server's first refusal. */
  readonly region: string | undefined
}

/**
 * Reads, writes and deletes small objects with S3's API. Responses are hostile: only a status and an error code reach
 * the callers' texts.
 * Behaviour: Amazon S3's "conditional writes".
 */
export class S3Store implements ObjectStore {
  readonly #env: Env
  readonly #web: Web
  readonly #directory: S3Directory
  #region: string | undefined

  constructor(env: Env, web: Web, directory: S3Directory) {
    this.#env = env
    this.#web = web
    this.#directory = directory
    this.#region = directory.region
  }

  async read(name: string): Promise<ObjectVersion | undefined> {
    // No cache in front of the bucket has this URL. S3 ignores parameters that begin with `x-`.
    const response = await this.#request('GET', `${name}?x-nonce=${newId(this.#env)}`)
    if (isMissingObject(response)) return undefined
    if (response.status !== 200) throw toError(response)
    const { etag } = response.headers
    if (typeof etag !== 'string' || !/^[!-~]{1,200}$/.test(etag))
      throw new Error('the bucket returns an object without an ETag')
    return { text: response.body, etag }
  }

  async write(name: string, text: string, etag: string | undefined): Promise<boolean> {
    const condition = etag === undefined ? { 'If-None-Match': '*' } : { 'If-Match': etag }
    const response = await this.#request('PUT', name, { ...condition, 'Content-Type': 'text/plain' }, text)
    if (response.status === 200) return true
    // S3 answers 409 if another write was in progress.
    if (response.status === 412 || response.status === 409 || isMissingObject(response)) return false
    throw toError(response)
  }

  async remove(name: string): Promise<void> {
    const response = await this.#request('DELETE', name)
    if (response.status >= 300 && !isMissingObject(response)) throw toError(response)
  }

  /** Sends a request. If the server names another region, signs it again for that one. */
  async #request(...request: RequestArgs): Promise<WebResponse> {
    const response = await this.#send(...request)
    const region = response.status >= 300 ? findRegion(response) : undefined
    if (region === undefined || region === this.#region) return response
    this.#region = region
    return this.#send(...request)
  }

  #send(...[method, name, headers = {}, body = '']: RequestArgs): Promise<WebResponse> {
    const region = this.#region
    const url = new URL(`${this.#directory.url}/${name}`)
    // The signature would take a plus sign for a space.
    url.pathname = url.pathname.replaceAll('+', '%2B')
    // Amazon's global endpoint serves only the buckets of us-east-1 at this kind of URL.
    if (url.host === 's3.amazonaws.com' && region !== undefined) url.host = `s3.${region}.amazonaws.com`
    const date = formatTime(this.#env.nowMs()).replaceAll(/[:-]|\.\d+/g, '')
    const signed = aws4.sign(
      {
        service: 's3',
        ...(region && { region }),
        method,
        host: url.host,
        path: url.pathname + url.search,
        headers: { ...headers, 'X-Amz-Date': date },
        body,
      },
      this.#directory.credentials,
    )
    const signedHeaders = Object.entries(signed.headers ?? {}).map(
      ([key, value]) => [key, String(value)] as const,
    )
    const request = {
      method,
      url: url.href,
      headers: Object.fromEntries(signedHeaders),
      body,
      isUrgent: true,
    }
    return withDeadline(this.#env, requestTimeoutMs, (signal) => this.#web.request(request, signal))
  }
}

const findCode = ({ body }: WebResponse) => /<Code>(\w{1,64})<\/Code>/.exec(body)?.[1]

/** A proxy whose server is down, or a missing bucket, also gives 404. */
const isMissingObject = (response: WebResponse) =>
  response.status === 404 && findCode(response) === 'NoSuchKey'

function findRegion({ headers, body }: WebResponse): string | undefined {
  const region = /<Region>(.{1,64}?)<\/Region>/.exec(body)?.[1] ?? headers['x-amz-bucket-region']
  return typeof region === 'string' && /^[\w-]{1,64}$/.test(region) ? region : undefined
}

function toError(response: WebResponse): Error {
  return new Error(`the bucket responds with ${response.status} ${findCode(response) ?? ''}`.trim())
}
