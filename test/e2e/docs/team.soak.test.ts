// Follows the guide on two hosts. Gitea stands in for the shop: its issues are in PostgreSQL, and their attachments in
// the volume `uploads`.
import assert from 'node:assert/strict'
import { readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { commandsOf, fileOf } from '../../lib/clients/page-commands.js'
import { publishDownload, workflowScript } from '../../lib/clients/workflow.js'
import { importAppImage } from '../../lib/images/app-images.js'
import { BackupLab } from '../../lib/labs/backup-lab.js'
import { needs } from '../../lib/needs.js'

const page = 'docs/team.md'
const site = 'shop.example.org'

/** The lab has no certificate authority, and no registry. */
const composeFile = fileOf(page, 'compose.yaml')
  .replace(/^( +)skep\.http: .*/m, "$&\n$1skep.http.tls: 'off'")
  .replace('postgres:17', 'postgres')

const dockerfile = (release: string) => `FROM gitea
ENV GITEA__database__DB_TYPE=postgres GITEA__database__HOST=db GITEA__database__USER=postgres \\
  GITEA__database__NAME=postgres GITEA__security__INSTALL_LOCK=true
ENTRYPOINT rm -f /data/gitea/conf/app.ini; exec env GITEA__database__PASSWD=$DB_PASSWORD entrypoint gitea web
ENV RELEASE=${release}
`

const skip = needs('cli', 'engine', 'nftables', 'conda', 'apt')

suite(`a team follows ${page}`, { skip }, () => {
  const lab = new BackupLab()
  const block = (part: string) => commandsOf(page, part)[0].text
  /** Runs commands in a clone, with a home directory beside it. */
  const run = (line: string, clone = 'ann') => lab.run(`set -e; export HOME=$PWD; cd ${clone}; ${line}`)
  const asBob = (line: string) => run(`unset DOCKER_HOST; export DOCKER_CONTEXT=bob; ${line}`, 'bob')
  const sql = async (stack: string, query: string) =>
    (await lab.laptop.ok(`cd ann; skep -p ${stack} exec -T db psql -U postgres -qAtc "${query}"`)).trim()
  const release = async (stack: string) =>
    (await lab.laptop.ok(`cd ann; skep -p ${stack} exec -T web sh -c 'echo $RELEASE'`)).trim()
  const curl = (host: string, path: string, flags = '') =>
    `curl -sS -m 40 --connect-to ::10.201.0.1: ${flags} http://${host}${path}`
  const api = async (path: string, flags: string) =>
    JSON.parse(await lab.laptop.ok(curl(site, `/api/v1${path}`, `-f -u ann:password1 ${flags}`))) as Record<
      string,
      string
    >

  /** Adds an issue with an attachment to production. @returns the attachment's path. */
  async function upload(content: string): Promise<string> {
    const { number } = await api('/repos/ann/notes/issues', `--json '{"title":"${content}"}'`)
    lab.laptop.write('note.txt', content)
    const { uuid } = await api(`/repos/ann/notes/issues/${number}/assets`, '-F attachment=@note.txt')
    return `/attachments/${uuid}`
  }

  /** Downloads from a copy, with the password that its deployment has printed. */
  function download(copy: string, output: string, path: string): Promise<string> {
    const [, password] = /password ([\w-]{12,})/.exec(output) ?? assert.fail(output)
    return lab.laptop.ok(curl(`${copy}.${site}`, path, `-f -u ${copy}:${password}`))
  }

  /** Fails if production fails a request for an upload meanwhile. */
  async function whileVisited(work: () => Promise<void>): Promise<void> {
    const visit = curl(site, first, "-o /dev/null -w '%{http_code}\\n'")
    const visits = lab.laptop.ok(`until [ -e done ]; do ${visit} || true; sleep 0.2; done; rm done`)
    try {
      await work()
    } finally {
      lab.laptop.write('done', '')
      await visits
    }
    assert.deepEqual([...new Set((await visits).trim().split('\n'))], ['200'])
  }

  let first = ''
  before(async () => {
    await lab.boot([{ engine: 'docker' }, { engine: 'docker' }])
    for (const { socketPath } of lab.hosts.all)
      for (const name of ['traefik', 'postgres', 'gitea'] as const) await importAppImage(socketPath, name)
    // Bob and CI build on this engine.
    symlinkSync(lab.hosts.host(2).socketPath, lab.hosts.outside.path('/run/docker.sock'))
    await lab.cluster.form()
    await lab.follow('skep backup target')
    await lab.run('skep http on --image traefik')
    for (const clone of ['ann', 'bob', 'runner']) {
      lab.laptop.write(`${clone}/compose.yaml`, composeFile)
      lab.laptop.write(`${clone}/Dockerfile`, dockerfile('one'))
    }
    lab.laptop.write('ann/.env', 'DB_PASSWORD=first-password\n')
    await run(`skep deploy
      skep exec -u git web gitea admin user create --username ann --password password1 --email ann@example.org`)
    await sql('shop', 'create table orders (n int); insert into orders values (1), (2)')
    await api('/user/repos', `--json '{"name":"notes"}'`)
    first = await upload('first')
  })
  after(() => lab.stop())

  test('a colleague deploys from a fresh clone', () =>
    whileVisited(async () => {
      await run(block('skep env import'))
      await run(`skep label skep.access.listen=:2376
        skep user add bob --role deploy --stack shop --output ../bob.dockercontext --yes
        docker context import bob ../bob.dockercontext`)
      lab.laptop.write('bob/Dockerfile', dockerfile('two'))
      await asBob('skep deploy')
      assert.equal(await release('shop'), 'two')
    }))

  test('staging starts with the rows and uploads of production, and is refreshed twice', () =>
    whileVisited(async () => {
      assert.equal(await download('staging', await run(block('-p staging --from shop')), first), 'first')
      for (const content of ['second', 'third']) {
        await sql('staging', 'delete from orders')
        const path = await upload(content)
        await run('skep backup now shop')
        assert.equal(await download('staging', await asBob(block('--from shop --yes')), path), content)
        assert.deepEqual(
          [await sql('staging', 'table orders'), await sql('shop', 'table orders')],
          ['1\n2', '1\n2'],
        )
      }
      assert.equal((await run('skep audit --user bob')).match(/upload image/g)?.length, 1)
      await asBob('skep down staging --volumes --yes')
    }))

  test('CI makes, updates and removes a preview', () =>
    whileVisited(async () => {
      await run(`gh() { cat >../$3; }; ${block('skep ci setup').replace('--output', '--with-data --output')}`)
      const read = (name: string) => readFileSync(join(lab.directory, name), 'utf8')
      const values = {
        ...publishDownload(lab.directory),
        SKEP_PREVIEW_CONTEXT: read('SKEP_PREVIEW_CONTEXT'),
        SKEP_PREVIEW_ENV: '',
        'github.event_name': 'pull_request',
        'github.event.number': '7',
        'github.event.repository.private': 'true',
      }
      const runJob = (action: string) => {
        const job = workflowScript(read('ann/.github/workflows/deploy.yml'), {
          ...values,
          'github.event.action': action,
        })
        lab.laptop.write('job.sh', job)
        return run('unset DOCKER_HOST; DOCKER_CONFIG=$(mktemp -d) bash -e ../job.sh', 'runner')
      }
      for (const action of ['opened', 'synchronize']) {
        lab.laptop.write('runner/Dockerfile', dockerfile(action))
        assert.equal(await download('shop-pr-7', await runJob(action), first), 'first')
        assert.deepEqual([await release('shop-pr-7'), await release('shop')], [action, 'two'])
      }
      await runJob('closed')
      await runJob('closed')
      assert.doesNotMatch(
        await run('skep ls --all; skep -p shop-pr-7 env ls; cd ..; skep volume ls'),
        /shop-pr-7/,
      )
    }))

  test('a drill proves the backups', () =>
    whileVisited(async () => void (await run(block('skep backup drill')))))

  test('a dropped table comes back from a copy, and newer rows stay', () =>
    whileVisited(async () => {
      const beforeDrop = new Date().toISOString()
      await sql('shop', 'drop table orders')
      const path = await upload('newer')
      await run('skep backup now shop')
      await run(block('-p rescue').replace('--at 1h', `--at ${beforeDrop}`))
      assert.equal(await sql('shop', 'table orders'), '1\n2')
      assert.equal(await lab.laptop.ok(curl(site, path)), 'newer')
    }))

  test('a rollback after a rotation keeps the new password', async () => {
    await run(block('ALTER USER'))
    assert.equal(await release('shop'), 'one')
    assert.match(await run('skep rollback'), /keeps the stored DB_PASSWORD/)
    assert.equal(await release('shop'), 'two')
    await upload('rotated')
    await run('skep status')
  })
})
