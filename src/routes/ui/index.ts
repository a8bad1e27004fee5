import type { FastifyInstance, FastifyReply } from 'fastify'
import { errorText, SwarmError } from '../../model/errors.js'
import { readPage, type Asset, type Page } from './page.js'

/** `read` shows no actions, and `skep ui` then refuses them. It does not limit what the API allows. */
export type UiMode = 'read' | 'full'

export interface UiOptions {
  readonly mode: UiMode
  /** The output of scripts/bundle.mjs for `dashboard/`. */
  readonly folder: string
}

/** Nothing comes from elsewhere, and no other site can show the page in a frame. */
const headers = {
  'Content-Security-Policy': "default-src 'self'; frame-ancestors 'none'",
  'X-Content-Type-Options': 'nosniff',
  'Cross-Origin-Resource-Policy': 'same-origin',
  'Referrer-Policy': 'no-referrer',
}

/** The dashboard. Every path below `/ui` that is no file belongs to the page itself. */
export function uiRoutes(app: FastifyInstance, { mode, folder }: UiOptions): void {
  let read: Page | undefined
  const page = () => {
    try {
      read ??= readPage(folder, mode)
      return read
    } catch (error) {
      const text = `the dashboard is missing from this installation: ${errorText(error)}`
      throw new SwarmError('Internal', text, { cause: error })
    }
  }
  const send = (reply: FastifyReply, { type, compressed, plain }: Asset, cache: string) => {
    const isCompressed = /\bgzip\b/.test(String(reply.request.headers['accept-encoding']))
    reply.headers({ ...headers, 'Content-Type': type, 'Cache-Control': cache, Vary: 'Accept-Encoding' })
    if (isCompressed) reply.header('Content-Encoding', 'gzip')
    return reply.send(isCompressed ? compressed : plain())
  }
  app.get<{ Params: { name: string } }>('/ui/assets/:name', ({ params }, reply) => {
    const asset = page().assets.get(params.name)
    // A page of another build asks for it: the browser has to load the page again.
    if (asset === undefined) return reply.code(404).headers(headers).send('')
    return send(reply, asset, 'public, max-age=31536000, immutable')
  })
  for (const url of ['/ui', '/ui/*']) {
    app.get(url, (_request, reply) => send(reply, page().document, 'no-cache'))
  }
}
