import { argv } from '../../../src/model/text/shell.js'
import { now } from '../api/derived.js'
import { call } from '../api/http.js'
import type { Grants, User } from '../api/types.js'
import { usePolled } from '../api/use.js'
import { isAdministrator, user as self } from '../api/user.js'
import { formatAgo, formatAhead } from '../model/format.js'
import { roleNames } from '../model/users.js'
import { Command } from '../parts/copy.js'
import { ActionButton, mayAdminister, type Action } from '../parts/dialog.js'
import { Await, Section, StackLink } from '../parts/layout.js'
import { State } from '../parts/mark.js'
import { Table, type Column } from '../parts/table.js'

const soonMs = 7 * 86_400_000

/** Only an administrator may list users. Other users see only themselves. */
export function UsersPage() {
  return (
    <>
      <h1>Users</h1>
      {isAdministrator ? <AllUsers /> : <Users users={[self]} />}
      {mayAdminister && (
        <Section title="Add a user">
          <p>
            This needs a terminal, because the swarm must never see the user’s key. The role deploy is
            experimental.
          </p>
          <Command
            words={argv('skep user add NAME --role deploy --stack STACK --output NAME.dockercontext')}
          />
          <p>
            A colleague who needs only this dashboard gets a link, and signs in with a passkey. First serve
            the dashboard at a host name.
          </p>
          <Command words={argv('skep ui on --host ops.example.org')} />
          <Command words={argv('skep user add NAME --role view --link')} />
        </Section>
      )}
    </>
  )
}

function AllUsers() {
  return (
    <Await loaded={usePolled('users', () => call('GET /skep/v1/users'))}>
      {({ users }) => <Users users={users} />}
    </Await>
  )
}

function Users({ users }: { readonly users: readonly User[] }) {
  return (
    <Await loaded={usePolled('grants', () => call('GET /skep/v1/grants'))}>
      {({ stacks: grants }) => (
        <Table
          label="Users"
          columns={columnsWith(grants)}
          rows={users}
          keyOf={({ name }) => name}
          empty="There are no users yet."
        />
      )}
    </Await>
  )
}

const columnsWith = (all: readonly Grants[]): readonly Column<User>[] => [
  { title: 'User', cell: ({ name }) => <strong>{name}</strong> },
  { title: 'Role', cell: ({ role }) => roleNames[role] },
  {
    title: 'Stacks and grants',
    kind: 'wide',
    cell: ({ stacks, previews }) =>
      stacks.length === 0
        ? previews
          ? `previews of ${previews.stackName}`
          : 'all stacks'
        : stacks.map((name) => (
            <div key={name}>
              <StackLink name={name} />
              {all
                .find(({ stackName }) => stackName === name)
                ?.grants.map((grant) => (
                  <code key={grant} class="tag">
                    {grant}
                  </code>
                ))}
            </div>
          )),
  },
  { title: 'Credential', cell: ({ credential }) => (credential === 'link' ? 'no passkey yet' : credential) },
  { title: 'Expires', cell: ({ expiresAt }) => expiresAt && <Expiry time={expiresAt} /> },
  {
    title: 'Actions',
    kind: 'actions',
    cell: ({ name }) => (
      <>
        <a href={`/ui/audit?user=${encodeURIComponent(name)}`}>Audit log</a>
        {mayAdminister && (
          <ActionButton look="quiet" action={removeUser(name)}>
            Remove
          </ActionButton>
        )}
      </>
    ),
  },
]

function Expiry({ time }: { readonly time: string }) {
  const leftMs = Date.parse(time) - now.value
  if (leftMs <= 0) return <State mark="fail">{`expired ${formatAgo(time, now.value)}`}</State>
  const text = formatAhead(time, now.value)
  return (
    <span title={new Date(time).toLocaleString()}>
      {leftMs < soonMs ? <State mark="wait">{text}</State> : text}
    </span>
  )
}

function removeUser(name: string): Action {
  return {
    title: `Remove the user ${name}`,
    verb: 'Remove',
    isDangerous: true,
    preview: () => ({
      notes: ['Its credential and its sessions end at once. Its stacks keep running.'],
      warnings: name === self.name ? ['This is you. You will lose access to this page.'] : [],
    }),
    command: () => argv('skep user rm', name),
    run: () => call('DELETE /skep/v1/users/{id}', { id: name }),
    done: `${name} is removed.`,
  }
}
