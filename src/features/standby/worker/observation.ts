// Reads the lines that the supervisor's `watch` prints. `supervisor/exchange.sh` and `heartbeat.sh` write their parts.
import { fieldGroup } from '../../../model/field-group.js'
import { Shape } from '../../../model/validation/shape.js'
import { maxTextLength, ReportSchema, type DatabaseReport } from '../calls.js'

export interface Observation {
  /** Lacks the fields that need several lines, which `Heartbeats` adds. */
  readonly report: DatabaseReport
  /** The server's clock. It stands still, or is empty, while the server answers no query. */
  readonly pulse: string
  /** Absent unless the server has answered a query in its present role. */
  readonly log?: LogPositions | undefined
}

export interface LogPositions {
  /** On a primary, the end of its last heartbeat. On a standby, the end of what it has received. */
  readonly written: bigint | undefined
  /** How far the synchronous standby has replayed. */
  readonly replayed: bigint | undefined
}

const reportShape = new Shape(ReportSchema)

/** @returns undefined for anything but a well-formed line, because the container can print what it likes. */
export function parseObservation(line: string): Observation | undefined {
  const [boot, orderText = '', files, server, login = '', rowText = '', facts = '', keptPath = '', ...fault] =
    line.split('|')
  const order = parseOrder(orderText)
  const row = parseRow(rowText)
  // Just after a promotion, the row is still that of the standby.
  const isPrimary = server === 'primary' && row.isInRecovery === 'f'
  const isStandby = server === 'standby' && row.isInRecovery === 't'
  const lacksName = order?.sync === 'on' && row.hasStandbyName === 'f'
  const report = {
    boot,
    files,
    server,
    isStreaming: (isPrimary || isStandby) && row.streams === 't',
    isSyncOverridden: isPrimary && (row.commitsWait === 'f' || lacksName),
    ...parseFacts(facts),
    ...fieldGroup({
      order,
      login: login === '' ? undefined : parseLogin(login.split(' ')),
      isRefusing: row.isInRecovery === 'refused' || undefined,
      isReplayPaused: (isStandby && row.isPaused === 't') || undefined,
      asyncCommitter: (isPrimary && row.asyncCommitter) || undefined,
      fault: fault.join('|').slice(0, maxTextLength) || undefined,
      // The status puts this path into a command.
      keptPath: /^\/[\w./-]{1,200}\/pgsql_tmp\.skep\/kept$/.test(keptPath) ? keptPath : undefined,
    }),
  }
  const checked = reportShape.parse(JSON.stringify(report))
  const log = { written: parsePosition(row.written), replayed: parsePosition(row.replayed) }
  return checked && { report: checked, pulse: row.pulse, log: isPrimary || isStandby ? log : undefined }
}

const parseLogin = ([port, password, major]: readonly string[]) => ({
  port: Number(port),
  password,
  major: Number(major),
})

function parseOrder(text: string) {
  if (text === '') return undefined
  const [epoch, role, sync, pairedAtMs, address, ...login] = text.split(' ')
  const upstream = address && { address, ...parseLogin(login), ...fieldGroup({ settings: login[3] }) }
  return { epoch: Number(epoch), role, sync, pairedAtMs: Number(pairedAtMs), ...(upstream && { upstream }) }
}

function parseRow(text: string) {
  const [pulse = '', isInRecovery, streams, replayed, commitsWait, hasStandbyName, ...rest] = text.split(' ')
  const [written, isPaused, _roles, ...name] = rest
  // The name is the user's, and may have any letters.
  const asyncCommitter = name
    .join(' ')
    .replaceAll(/[^\w -]/g, '?')
    .slice(0, 80)
  return {
    pulse,
    isInRecovery,
    streams,
    replayed,
    commitsWait,
    hasStandbyName,
    written,
    isPaused,
    asyncCommitter,
  }
}

/** Reads the epoch of the last proof, and the words `NAME=VALUE` after it. */
function parseFacts(text: string) {
  const [proven, ...words] = text.split(' ')
  const facts = new URLSearchParams(words.join('&'))
  const [, pairedAtMs, epoch] = /^(\d{1,15})\.(\d{1,15})$/.exec(facts.get('reign') ?? '') ?? []
  return {
    provenEpoch: Number(proven),
    ...fieldGroup({
      // The supervisor has no checksum until a server runs.
      settings: facts.has('settings') ? facts.get('settings') || '0' : undefined,
      reign: epoch === undefined ? undefined : { pairedAtMs: Number(pairedAtMs), epoch: Number(epoch) },
      unreplicated: facts.get('cost') ? facts.get('cost')?.split(',') : undefined,
      hasRaisedLimits: facts.get('raised') === 't' || undefined,
      isDiskFull: facts.get('disk') === 'full' || undefined,
    }),
  }
}

/** Reads a position in PostgreSQL's log, such as `0/16B3748`. `0/0` means none. */
function parsePosition(text = ''): bigint | undefined {
  const [, high, low] = /^([0-9A-F]{1,8})\/([0-9A-F]{1,8})$/.exec(text) ?? []
  if (high === undefined || text === '0/0') return undefined
  return (BigInt(`0x${high}`) << 32n) + BigInt(`0x${low}`)
}
