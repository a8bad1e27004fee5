export const methods = ['GET', 'HEAD', 'POST', 'PUT', 'DELETE', 'OPTIONS'] as const
export type Method = (typeof methods)[number]

/** A method and a path, such as `GET /nodes/{id}`. A `*` matches the rest of the path. */
export type RouteName<M extends Method = Method> = `${M} /${string}`

export function splitRoute<M extends Method>(route: RouteName<M>): readonly [method: M, path: string] {
  return route.split(' ') as [M, string]
}

/** Returns a pattern for the paths of a route, for requests that bypass the router. It captures each parameter. */
export function pathPattern(route: RouteName, parameter = '[^/]+'): RegExp {
  return new RegExp(`^${splitRoute(route)[1].replaceAll(/\{\w+\}/g, `(${parameter})`)}$`)
}

/** Whether a path is Skep's own. The others are Docker's, and keep its lenient decoding and its errors. */
export const isOwnPath = (path: string): boolean => path.startsWith('/skep/')

/**
 * Returns the path and query of a request. It leaves out undefined parameters, repeats the name for a list, and sends
 * an object as JSON.
 */
export function buildUrl(route: RouteName, request: { readonly query?: object } = {}): string {
  const params = new Map<string, unknown>(Object.entries(request))
  const [, pattern] = splitRoute(route)
  const path = pattern.replaceAll(/\{(\w+)\}/g, (_, name: string) =>
    encodeURIComponent(String(params.get(name))),
  )
  const query = new URLSearchParams()
  for (const [name, value] of Object.entries(request.query ?? {})) {
    for (const item of [value ?? []].flat())
      query.append(name, typeof item === 'string' ? item : JSON.stringify(item))
  }
  return query.size === 0 ? path : `${path}?${query.toString()}`
}
