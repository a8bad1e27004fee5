import { request as httpRequest, type IncomingMessage } from 'node:http'
import { request as httpsRequest } from 'node:https'

/** Requests to servers outside the swarm. */
export interface Web {
  /** Follows no redirects. @throws if there is no complete response of a sensible size. */
  request(request: WebRequest, signal: AbortSignal): Promise<WebResponse>
}

export interface WebRequest {
  readonly method: string
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  readonly body?: string
}

export interface WebResponse {
  readonly status: number
  /** The names are in lower case. */
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>
  readonly body: string
}

const maxBodyBytes = 256 * 1024

export const systemWeb: Web = {
  async request({ method, url, headers, body }, signal) {
    const send = url.startsWith('https:') ? httpsRequest : httpRequest
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      send(url, { method, headers, signal, agent: false }, resolve).on('error', reject).end(body)
    })
    const chunks: Buffer[] = []
    let length = 0
    for await (const chunk of response as AsyncIterable<Buffer>) {
      length += chunk.length
      if (length > maxBodyBytes) throw new Error('the response is too long')
      chunks.push(chunk)
    }
    return {
      status: response.statusCode ?? 0,
      headers: response.headers,
      body: Buffer.concat(chunks).toString(),
    }
  },
}
