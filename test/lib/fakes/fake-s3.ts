import { createHash } from 'node:crypto'
import { abortable } from '../../../src/env/abortable.js'
import type { Web, WebRequest, WebResponse } from '../../../src/env/web.js'

export const fakeS3Credentials = 'AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=very-secret\n'

const toEtag = (text: string) => `"${createHash('md5').update(text).digest('hex')}"`
const respond = (status: number, body = '', headers = {}): WebResponse => ({ status, headers, body })
export const s3Error = (status: number, code: string, more = ''): WebResponse =>
  respond(status, `<Error><Code>${code}</Code>${more}</Error>`)

/** The part of S3's API that the bucket's vote uses. It checks the access key's ID, but no signature. */
export class FakeS3 {
  /** By the URL's path. */
  readonly objects = new Map<string, string>()
  readonly requests: WebRequest[] = []
  accessKeyIds = ['id']
  ignoresConditions = false
  refusesWrites = false
  /** If set, requests get no response. */
  isAway = false
  /** Takes the time of one direction of a request. */
  travel: () => Promise<void> = () => Promise.resolve()

  /** @param reaches whether this client's network reaches the bucket. */
  web(reaches = () => true): Web {
    const exchange = async (request: WebRequest) => {
      await this.travel()
      if (this.isAway || !reaches()) return new Promise<never>(() => undefined)
      const response = this.handle(request)
      await this.travel()
      return response
    }
    return {
      resolveAddresses: () => Promise.resolve([]),
      connect: () => Promise.reject(new Error('connection refused')),
      request: (request, signal) => abortable(signal, exchange(request)),
    }
  }

  handle(request: WebRequest): WebResponse {
    this.requests.push(request)
    const { method, url, headers, body = '' } = request
    if (!this.accessKeyIds.some((id) => headers['Authorization']?.includes(`Credential=${id}/`)))
      return s3Error(403, 'InvalidAccessKeyId')
    const { pathname } = new URL(url)
    const stored = this.objects.get(pathname)
    if (method === 'DELETE') {
      this.objects.delete(pathname)
      return respond(204)
    }
    if (method === 'GET')
      return stored === undefined ? s3Error(404, 'NoSuchKey') : respond(200, stored, { etag: toEtag(stored) })
    if (this.refusesWrites) return s3Error(507, 'StorageFull')
    const holds =
      stored === undefined ? headers['If-None-Match'] === '*' : headers['If-Match'] === toEtag(stored)
    if (!holds && !this.ignoresConditions)
      return stored === undefined ? s3Error(404, 'NoSuchKey') : s3Error(412, 'PreconditionFailed')
    this.objects.set(pathname, body)
    return respond(200)
  }
}
