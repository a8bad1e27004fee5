import { effect } from '@preact/signals'
import { render, type ComponentType } from 'preact'
import { argv } from '../../src/model/text/shell.js'
import { isStale, problemCount } from './api/derived.js'
import { call } from './api/http.js'
import { connection, connect, refreshStatus, statusError, swarm } from './api/live.js'
import { useLoaded } from './api/use.js'
import { user } from './api/user.js'
import attentionIcon from './icons/attention.svg'
import calmIcon from './icons/skep.svg'
import { keepFocus, listenToKeys, Help } from './keys.js'
import { Menu } from './menu.js'
import { count } from './model/format.js'
import { formatCaller, roleNames } from './model/users.js'
import { AuditPage } from './pages/audit.js'
import { BackupPage } from './pages/backup.js'
import { BackupsPage } from './pages/backups.js'
import { ChangesPage } from './pages/changes.js'
import { HistoryPage } from './pages/history.js'
import { LogsPage } from './pages/logs.js'
import { NetworkPage, NetworksPage } from './pages/networks.js'
import { NodePage } from './pages/node.js'
import { NodesPage } from './pages/nodes.js'
import { ObjectsPage } from './pages/objects.js'
import { OperationsPage } from './pages/operations.js'
import { OverviewPage } from './pages/overview.js'
import { ServicePage } from './pages/service.js'
import { ServicesPage } from './pages/services.js'
import { SitesPage } from './pages/sites.js'
import { StackPage } from './pages/stack.js'
import { SwarmPage } from './pages/swarm.js'
import { UsersPage } from './pages/users.js'
import { Command } from './parts/copy.js'
import { Dialogs } from './parts/dialog.js'
import { Drawer } from './parts/drawer.js'
import { Outage, Waiting } from './parts/outage.js'
import { openPalette, Palette } from './parts/palette.js'
import { Sentence } from './parts/sentence.js'
import { SignInAgain, SignOut } from './parts/session.js'
import { followLinks, route } from './router.js'

const routes = new Map<string, ComponentType<{ readonly id: string }>>([
  ['', OverviewPage],
  ['stacks/ID', StackPage],
  ['services', ServicesPage],
  ['services/ID', ServicePage],
  ['logs', LogsPage],
  ['sites', SitesPage],
  ['history', HistoryPage],
  ['backups', BackupsPage],
  ['backups/ID', BackupPage],
  ['nodes', NodesPage],
  ['nodes/ID', NodePage],
  ['networks', NetworksPage],
  ['networks/ID', NetworkPage],
  ['objects', ObjectsPage],
  ['swarm', SwarmPage],
  ['changes', ChangesPage],
  ['operations', OperationsPage],
  ['audit', AuditPage],
  ['users', UsersPage],
])

function Page() {
  const [kind = '', id = ''] = route.value.parts
  const Found = routes.get(id === '' ? kind : `${kind}/ID`)
  return Found === undefined ? <p>There is no such page.</p> : <Found key={id} id={id} />
}

function App() {
  const { value } = connection
  if (value.state === 'denied') return <Denied reason={value.reason} />
  if (value.state === 'refused') return <Refused reason={value.reason} />
  return (
    <>
      <nav aria-label="Pages">
        <a class="logo" href="/ui">
          <img src={calmIcon} alt="" width="26" height="26" /> Skep
        </a>
        <Menu />
        <button type="button" class="quiet" onClick={openPalette}>
          Search <kbd>Ctrl K</kbd>
        </button>
        {user.name !== '' && (
          <small>
            {formatCaller(user.name)}
            <br />
            {roleNames[user.role]}
            <SignOut />
          </small>
        )}
      </nav>
      <div class={isStale.value ? 'body stale' : 'body'}>
        <Outage />
        <Sentence />
        <main tabIndex={-1}>{value.state === 'connecting' ? <Waiting /> : <Page />}</main>
      </div>
      <Drawer />
      <Dialogs />
      <Palette />
      <Help />
    </>
  )
}

/** The page that is shown when the node is not a manager. */
function Refused({ reason }: { readonly reason: string }) {
  const { data } = useLoaded(reason, () => call('GET /info'))
  return (
    <main class="refused">
      <img src={calmIcon} alt="" width="64" height="64" />
      <h1>There is no swarm to show here</h1>
      <p>{reason}</p>
      <p>This page continues by itself as soon as the node is a manager.</p>
      {data?.Swarm.LocalNodeState === 'inactive' && <Command words={argv('docker swarm init')} />}
    </main>
  )
}

function Denied({ reason }: { readonly reason: string }) {
  return (
    <main class="refused">
      <img src={calmIcon} alt="" width="64" height="64" />
      <h1>This browser has no access</h1>
      <p>{reason}</p>
      <SignInAgain />
    </main>
  )
}

function describeTrouble(): string | undefined {
  const error = statusError.value
  if (error === undefined ? swarm.value?.hasLeader === false : error.details.reason === 'no-leader')
    return 'No leader'
  if (error !== undefined || !['live', 'connecting'].includes(connection.value.state)) return 'No connection'
  return problemCount.value === 0 ? undefined : count(problemCount.value, 'problem')
}

/** Shows the swarm's state in the tab's title and icon, so that it is visible in a background tab. */
function followTitle(): void {
  const icon = document.querySelector<HTMLLinkElement>('link[rel=icon]')
  effect(() => {
    const trouble = describeTrouble()
    document.title = trouble === undefined ? 'Skep' : `${trouble} · Skep`
    if (icon !== null) icon.href = trouble === undefined ? calmIcon : attentionIcon
  })
}

/** The page reads the user's role once. If that has failed, as without a leader, it starts again when it can. */
function recoverRole(): void {
  effect(() => {
    if (user.name !== '' || connection.value.state !== 'live') return
    // After another failure, the page stays as it is, and the daemon still enforces the role.
    call('GET /skep/v1/whoami').then(
      ({ name }) => name !== '' && location.reload(),
      () => undefined,
    )
  })
}

const root = document.getElementById('skep')
if (root !== null) {
  followLinks()
  listenToKeys()
  keepFocus(root)
  followTitle()
  recoverRole()
  connect()
  refreshStatus(0)
  render(<App />, root)
}
