import { cpSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { cachedFile } from '../runner/cache.js'
import { ImageRoot } from './image.js'
import { unpackDebs } from './packages.js'

/** Returns the path of an image with Python, Alembic and a driver for PostgreSQL. */
export function pythonImage(): string {
  const packages = ['python3.11-minimal', 'libpython3.11-minimal', 'libpython3.11-stdlib'].concat(
    ['alembic', 'sqlalchemy', 'mako', 'markupsafe', 'psycopg2'].map((name) => `python3-${name}`),
  )
  return cachedFile('python.tar', packages, (scratch) => {
    const [root, tree] = [new ImageRoot(), unpackDebs(packages, scratch)]
    root.addFrom(tree, '/usr/bin/python3.11')
    for (const directory of ['/usr/lib/python3.11', '/usr/lib/python3']) {
      cpSync(join(tree, directory), join(root.path, directory), { recursive: true })
      for (const file of readdirSync(join(tree, directory), { recursive: true, encoding: 'utf8' }))
        if (file.endsWith('.so')) root.addFrom(tree, join(directory, file))
    }
    return root.save('python:latest', { Entrypoint: ['/usr/bin/python3.11'] }, scratch)
  })
}
