import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { importBusybox } from '../../lib/images/busybox.js'
import { cacheDirectory } from '../../lib/runner/cache.js'
import { copyPrograms } from '../../lib/hosts/copy-source.js'
import { unpackDebian } from '../../lib/images/debian-packages.js'
import { Debian } from '../../lib/hosts/debian.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { ReleaseClone } from './release-clone.js'

const built = ['skep_1.2.3_amd64.deb', 'skep-1.2.3-1.x86_64.rpm', 'skep-1.2.3-linux-amd64.tar.gz']
const ofOtherRunner = ['skep_1.2.3_arm64.deb', 'skep-1.2.3-1.aarch64.rpm', 'skep-1.2.3-linux-arm64.tar.gz']

/** Gives the clone the tests' Node.js, and a stand-in for nodejs.org with a release that a new key has signed. */
function provideNode(clone: ReleaseClone): void {
  const path = join(clone.directory, 'packaging/node.json')
  const pin = JSON.parse(readFileSync(path, 'utf8')) as { version: string }
  const [cached, name] = [`node-${pin.version}-x64`, `node-v${pin.version}-linux-x64`]
  const key = clone.sh(`ln -s ${join(cacheDirectory(), cached)} build/
    mkdir -m 700 build/site; cd build/site; export GNUPGHOME=$PWD
    ln -s ../${cached} ${name}
    tar -I 'gzip -1' -cf ${name}.tar.gz ${name}/bin/node ${name}/include
    sha256sum ${name}.tar.gz >SHASUMS256.txt
    gpg --batch --passphrase '' --quick-gen-key releaser ed25519 sign
    gpg --batch --detach-sign SHASUMS256.txt
    gpg --armor --export >../../packaging/node-keys.asc
    gpg --with-colons -k | awk -F: '/^fpr/ { printf $10 }'
    gpgconf --kill all`)
  writeFileSync(path, JSON.stringify({ ...pin, releaseKeys: [key] }))
  clone.standIn(
    'curl',
    `for url; do :; done; [ $1 = --version ] || cp ${clone.directory}/build/site/"\${url##*/}" .`,
  )
}

suite('a release', { skip: needs('debian', 'rpm', 'gpg') }, () => {
  let clone: ReleaseClone
  before(() => {
    clone = new ReleaseClone(['.'])
    provideNode(clone)
    clone.commit()
    copyPrograms(clone.directory)
  })
  after(() => clone?.remove())

  test('runs as in the workflow, and ends at a draft with all packages and their checksums', () => {
    const report = clone.writeReport('passed')
    const build = clone.release('--build', 'v1.2.3')
    assert.equal(build.code, 0, build.output)
    assert.match(build.output, /matches its signed release/)
    assert.equal(
      clone.sh(
        `cmp ${report} build/release/test-report.json; cd build/release; sha256sum --check SHA256SUMS`,
      ),
      [...built, 'skep'].map((name) => `${name}: OK\n`).join(''),
    )
    clone.sh(`cd build/release; touch ${ofOtherRunner.join(' ')} skep_1.2.2_amd64.deb`)
    const draft = clone.release('--draft', 'v1.2.3')
    assert.equal(draft.code, 0, draft.output)

    const packages = [...built, ...ofOtherRunner, 'skep']
    assert.deepEqual(clone.sh('cat build/gh-arguments').trim().split('\n'), [
      ...'release create v1.2.3 --draft --verify-tag'.split(' '),
      '--title',
      'Skep 1.2.3',
      '--notes',
      'News.',
      ...[...packages, 'SHA256SUMS'].map((name) => `build/release/${name}`),
      report,
    ])
    assert.equal(
      clone.sh('cd build/release; sha256sum --check SHA256SUMS'),
      packages.map((name) => `${name}: OK\n`).join(''),
    )
  })

  test('has a .deb, a tar.gz and a skep whose programs run', () => {
    const versions =
      clone.sh(`cd build; dpkg-deb --extract release/${built[0]} deb; tar -xf release/${built[2]}
      deb/usr/bin/skepd --version; skep-1.2.3-linux-amd64/bin/skepd --version`)
    assert.equal(versions, 'skepd version 1.2.3\n'.repeat(2))
    assert.equal(clone.sh('build/release/skep --version'), 'skep version 1.2.3\n')
  })

  // This is Debian, so the test shows nothing about dnf, SELinux or Fedora's engine.
  test('has an .rpm for the real rpm', async (t) => {
    const tools = unpackDebian('rpm', { suite: 'trixie', packages: ['rpm', 'iptables'] })
    const debian = await Debian.boot({ suite: 'trixie' })
    t.after(() => debian.stop())
    execFileSync('tar', ['-c', '-C', tools, '-f', debian.path('root/rpm.tar'), 'usr'])
    await debian.run('tar -x --skip-old-files -C / -f /root/rpm.tar')
    await importBusybox(debian.path('run/docker.sock'), [])
    const upload = (path: string) => copyFileSync(path, debian.path(`root/${basename(path)}`))
    /** The database of rpm does not know Debian's packages. A scriptlet that fails only causes a warning. */
    const rpm = async (args: string) =>
      assert.doesNotMatch(await debian.run(`rpm --nodeps ${args}`), /^(warning|error):|may be left/m)
    const files = () => debian.run('find /usr /etc -xdev -not -type d -not -name "*-" | sort')
    const task = () => debian.run('docker ps --quiet --no-trunc --filter name=web[.]')
    const assertServes = () =>
      eventually('the published port', () =>
        debian.run(
          `bash -c 'exec 3<>/dev/tcp/10.200.0.2/8080; printf "GET / HTTP/1.0\\n\\n" >&3; grep 404 <&3'`,
        ),
      )
    const filesBefore = await files()
    upload(join(clone.directory, `build/release/${built[1]}`))

    await t.test('which requires only basic programs and C libraries', async () => {
      const required = (await debian.run(`rpm --query --requires --package /root/${built[1]}`))
        .trim()
        .split('\n')
      const usual =
        /^(\/bin\/sh|\/usr\/bin\/env|\/usr\/sbin\/groupadd|(rpmlib|config|rtld)\(|(ld-linux|lib(c|m|dl|rt|pthread|gcc_s|stdc\+\+)\.so))/
      assert.deepEqual(
        required.filter((one) => !usual.test(one)),
        [],
      )
    })

    await t.test('which installs a skepd that runs a service', async () => {
      await rpm(`--install /root/${built[1]}`)
      await debian.run('getent group skep; systemctl enable --now skepd; skep socket on')
      await debian.run(`docker swarm init
docker service create --detach --name web --publish 8080:80 --stop-signal KILL busybox httpd -f -p 80`)
      await assertServes()
    })

    await t.test('whose upgrade restarts skepd, and keeps the task and the settings', async () => {
      const args = [
        'packaging/build.mjs',
        '--running-node',
        '--version',
        '1.3.0',
        '--out',
        clone.directory,
        'rpm',
      ]
      upload(execFileSync(process.execPath, args, { encoding: 'utf8' }).trim())
      const settings = '{\n  "group": "skep"\n}\n'
      writeFileSync(debian.path('etc/skep/skepd.json'), settings)
      const before = await task()
      await rpm('--upgrade /root/skep-1.3.0-1.x86_64.rpm')
      assert.match(await debian.run('docker version'), /Skep 1\.3\.0/)
      assert.equal(await debian.run('cat /etc/skep/skepd.json'), settings)
      await assertServes()
      assert.equal(await task(), before)
    })

    await t.test('whose removal gives the socket back to Docker, and leaves only the data', async () => {
      await debian.run(`echo '{ "group": "skep" }' >/etc/skep/skepd.json`)
      await rpm('--erase skep')
      assert.equal(await files(), filesBefore)
      const others =
        'docker version; docker ps -a; docker network ls; ip netns; nft list tables; systemctl --failed'
      assert.doesNotMatch(await debian.run(others), /skep|sk-|gwbridge|web/i)
      await debian.run('test -e /var/lib/skep/format.json')
      await eventually('its processes to end', async () => !/skep/.test(await debian.run('ps -e -o args')))
    })
  })
})
