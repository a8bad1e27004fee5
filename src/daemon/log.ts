import { fstatSync } from 'node:fs'
import { pino } from 'pino'
import { logOptions, type Logger } from '../env/log.js'
import type { LogLevel } from './config.js'
import { escapedLines } from '../model/text/printable.js'

/** Syslog severities, which the systemd journal reads from the start of each line. Source: sd-daemon(3). */
const severities: Readonly<Record<string, number>> = { debug: 7, info: 6, warn: 4, error: 3, fatal: 2 }

/** Creates the daemon's logger. It writes to stderr, either pino's JSON lines or logfmt like dockerd. */
export function createLog(level: LogLevel, format: 'text' | 'json'): Logger {
  const toJournal = writesToJournal()
  const write = (line: string) =>
    process.stderr.write(escapedLines(format === 'json' ? line : formatTextLine(line, toJournal)))
  return pino({ ...logOptions, level, timestamp: pino.stdTimeFunctions.isoTime }, { write })
}

/** True if systemd has connected stderr to the journal. Source: systemd.exec(5). */
function writesToJournal(): boolean {
  const { dev, ino } = fstatSync(2)
  return process.env['JOURNAL_STREAM'] === `${dev}:${ino}`
}

function formatTextLine(line: string, toJournal: boolean): string {
  const { level, time, msg, ...fields } = JSON.parse(line) as Record<string, unknown>
  const name = pino.levels.labels[Number(level)] ?? 'info'
  const rest = Object.entries(fields).map(([key, value]) => ` ${key}=${logfmt(value)}`)
  const severity = toJournal ? `<${severities[name]}>` : ''
  return `${severity}time=${logfmt(time)} level=${name} msg=${logfmt(msg)}${rest.join('')}\n`
}

function logfmt(value: unknown): string {
  const text = typeof value === 'string' ? value : JSON.stringify(value)
  return /^[\w./:@+-]+$/.test(text) ? text : JSON.stringify(text)
}
