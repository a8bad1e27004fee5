import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { packageDirectory } from '../../env/package-version.js'
import { removeLinks } from '../schema/components.js'

/** Returns docs/api.md as an OpenAPI document without operations, so that the page needs no other Markdown renderer. */
export async function readGuide(version: string): Promise<object> {
  const markdown = await readFile(join(packageDirectory() ?? '', 'docs/api.md'), 'utf8')
  const [heading = '', ...lines] = markdown.split('\n')
  const info = { title: heading.replace('# ', ''), version, description: removeLinks(lines.join('\n')) }
  return { openapi: '3.0.3', info, paths: {} }
}
