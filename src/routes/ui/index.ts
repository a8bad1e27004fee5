import { readdirSync, readFileSync } from 'node:fs'
import { extname, join } from 'node:path'
import { gunzipSync, gzipSync } from 'node:zlib'
import type { FastifyInstance, FastifyReply } from 'fastify'
import { errorText, SwarmError } from '../../model/errors.js'
import { pageHeaders } from '../http/browsers.js'
import { serve } from '../serve.js'

/** In `read` mode, the dashboard hides all actions and `skep ui` rejects them. The API itself is not restricted. */
export type UiMode = 'read' | 'full'

export interface UiOptions {
  readonly mode: UiMode
  /** The directory that contains the dashboard, as built by scripts/bundle.mjs. */
  readonly directory: string
}

interface Asset {
  readonly type: string
  /** The content, compressed with gzip. */
  readonly compressed: Buffer
  /** Returns the uncompressed content, for the few clients that do not accept gzip. */
  readonly plain: () => Buffer
}

export interface Page {
  readonly document: Asset
  /** Assets by file name. A file's name changes whenever its content does. */
  readonly assets: ReadonlyMap<string, Asset>
}

const types: Readonly<Record<string, string>> = {
  '.css': 'text/css; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.svg': 'image/svg+xml',
}

/** Serves the dashboard. Every path under `/ui` that is not an asset returns the page, which does its own routing. */
export function registerUiRoutes(app: FastifyInstance, { mode, directory }: UiOptions): void {
  let read: Page | undefined
  const page = () => {
    try {
      read ??= readPage(directory, mode)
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

/** Reads the built dashboard: `index.html`, and the compressed files that it loads. */
function readPage(directory: string, mode: string): Page {
  const html = readFileSync(join(directory, 'index.html'), 'utf8').replace(
    'data-mode=""',
    `data-mode="${mode}"`,
  )
  const files = readdirSync(directory).filter((file) => file.endsWith('.gz'))
  return {
    document: asset('text/html; charset=utf-8', gzipSync(html)),
    assets: new Map(
      files.map((file) => {
        const name = file.slice(0, -'.gz'.length)
        return [name, asset(types[extname(name)] ?? 'text/plain', readFileSync(join(directory, file)))]
      }),
    ),
  }
}

function asset(type: string, compressed: Buffer): Asset {
  return { type, compressed, plain: () => gunzipSync(compressed) }
}
