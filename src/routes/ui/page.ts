import { readdirSync, readFileSync } from 'node:fs'
import { extname, join } from 'node:path'
import { gunzipSync, gzipSync } from 'node:zlib'

export interface Asset {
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

/** Reads the built dashboard: `index.html`, and the compressed files that it loads. */
export function readPage(folder: string, mode: string): Page {
  const html = readFileSync(join(folder, 'index.html'), 'utf8').replace('data-mode=""', `data-mode="${mode}"`)
  const files = readdirSync(folder).filter((file) => file.endsWith('.gz'))
  return {
    document: asset('text/html; charset=utf-8', gzipSync(html)),
    assets: new Map(
      files.map((file) => {
        const name = file.slice(0, -'.gz'.length)
        return [name, asset(types[extname(name)] ?? 'text/plain', readFileSync(join(folder, file)))]
      }),
    ),
  }
}

function asset(type: string, compressed: Buffer): Asset {
  return { type, compressed, plain: () => gunzipSync(compressed) }
}
