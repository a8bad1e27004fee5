import { request } from '../../test/lib/clients/http-client.js'

/**
 * Sends one request to Docker's API.
 * @returns the response's JSON, if it has a body.
 * @throws {Error} for a status of 300 or more.
 */
export type Api = (method: string, path: string, body?: object) => Promise<unknown>

export function apiAt(socketPath: string): Api {
  return async (method, path, body) => {
    const reply = await request({ socketPath }, method, `/v1.41${path}`, { body })
    if (reply.status >= 300) throw new Error(`${method} ${path}: ${reply.status} ${reply.text}`)
    return reply.text === '' ? undefined : reply.json()
  }
}

export const filters = (values: Readonly<Record<string, readonly string[]>>): string =>
  `filters=${encodeURIComponent(JSON.stringify(values))}`
