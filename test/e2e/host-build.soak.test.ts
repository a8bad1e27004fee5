import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { buildImage, buildScript, packSource } from '../../src/cli/host/build.js'
import { needs } from '../lib/needs.js'
import { removeFolder } from '../lib/remove-folder.js'
import { online } from '../lib/sandbox.js'

/** Tests cannot reach Docker Hub. This machine stands in for the image, which is Debian 12 with Node.js too. */
const docker = `#!/bin/sh\nwhile [ "$1" != ${buildImage} ]; do shift; done\nshift\nexec "$@"`

test(
  "a server's build turns the last commit into a package that works",
  { skip: needs('apt') },
  async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'skep-build-'))
    t.after(() => removeFolder(folder))
    writeFileSync(join(folder, 'docker'), docker, { mode: 0o755 })
    const env = {
      ...process.env,
      PATH: `${folder}:${process.env['PATH']}`,
      TMPDIR: folder,
      CFLAGS: '-O0',
      CXXFLAGS: '-O0',
    }
    const script = `${buildScript('7.0.0')} >skep.deb
dpkg-deb --extract skep.deb .
usr/bin/skep --version
cd usr/lib/skep
bin/node -p 'require("better-sqlite3")().prepare("select 6 * 7").pluck().get()'`
    const output = execFileSync(...online('sh', '-ec', script), {
      cwd: folder,
      env,
      input: await packSource('.'),
    })
    assert.equal(output.toString(), 'skep version 7.0.0\n42\n')
  },
)
