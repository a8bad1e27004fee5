import type { FastifyInstance, FastifyReply } from 'fastify'
import { errorText, SwarmError } from '../../model/errors.js'
import { pageHeaders } from '../http/browsers.js'
import { readPage, type Asset, type Page } from './page.js'
import { serve } from '../serve.js'

/** In `read` mode, the dashboard hides all actions and `skep ui` rejects them. The API itself is not restricted. */
export type UiMode = 'read' | 'full'

export interface UiOptions {
  readonly mode: UiMode
  /** The directory that contains the dashboard, as built by scripts/bundle.mjs. */
  readonly folder: string
}

/** Serves the dashboard. Every path under `/ui` that is not an asset returns the page, which does its own routing. */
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
    reply.headers({ ...pageHeaders, 'Content-Type': type, 'Cache-Control': cache, Vary: 'Accept-Encoding' })
    if (isCompressed) reply.header('Content-Encoding', 'gzip')
    return reply.send(isCompressed ? compressed : plain())
  }
  serve(app, { route: 'GET /ui/assets/{name}', role: 'view' }, ({ params }, reply) => {
    const asset = page().assets.get(params.name)
    // An unknown asset means that the page is from another build. The browser must reload it.
    if (asset === undefined) return reply.code(404).headers(pageHeaders).send('')
    return send(reply, asset, 'public, max-age=31536000, immutable')
  })
  for (const route of ['GET /ui', 'GET /ui/*'] as const) {
    serve(app, { route, role: 'view' }, (_request, reply) => send(reply, page().document, 'no-cache'))
  }
}
