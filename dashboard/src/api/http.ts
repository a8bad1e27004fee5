/** An error response from the daemon, with the daemon's message. */
export class ApiError extends Error {
  override readonly name = 'ApiError'
  readonly status: number

  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

/** The name under which `skep ui` stores a secret that it requires with every call. skepd itself needs none. */
const sessionName = 'skep-ui-session'

function session(): string | null {
  try {
    return localStorage.getItem(sessionName)
  } catch {
    // A browser that blocks site data throws here.
    return null
  }
}

/** Opens a WebSocket to the public API, at the address that served this page. */
export function openSocket(path: string): WebSocket {
  const address = new URL(path, location.href)
  address.protocol = address.protocol.replace('http', 'ws')
  const secret = session()
  return new WebSocket(address, secret === null ? [] : [sessionName, secret])
}

/**
 * Calls the public API, at the address that served this page.
 * @param signal aborts the call, even while its response is being read.
 * @throws {ApiError}
 */
export async function open(
  method: string,
  path: string,
  body?: unknown,
  signal?: AbortSignal,
): Promise<Response> {
  const secret = session()
  let response: Response
  try {
    response = await fetch(path, {
      method,
      ...(signal !== undefined && { signal }),
      headers: {
        ...(secret !== null && { [sessionName]: secret }),
        ...(body !== undefined && { 'Content-Type': 'application/json' }),
      },
      ...(body !== undefined && { body: JSON.stringify(body) }),
    })
  } catch {
    throw new ApiError(0, 'The daemon cannot be reached.')
  }
  if (response.ok) return response
  const text = await response.text()
  throw new ApiError(response.status, messageOf(text) ?? `${response.status} ${response.statusText}`)
}

/** Calls the API and parses its JSON response. The type is not checked, because the API description guarantees it. */
export async function call<T>(method: string, path: string, body?: unknown): Promise<T> {
  const text = await (await open(method, path, body)).text()
  return (text === '' ? undefined : JSON.parse(text)) as T
}

export const get = <T>(path: string): Promise<T> => call<T>('GET', path)

function messageOf(text: string): string | undefined {
  try {
    const { message } = JSON.parse(text) as { readonly message?: unknown }
    return typeof message === 'string' ? message : undefined
  } catch {
    // The body is not JSON. It may be a proxy's error page.
    return undefined
  }
}
