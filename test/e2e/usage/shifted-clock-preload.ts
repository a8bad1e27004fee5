// Node.js preloads this file into a daemon, to give it the wall clock of `ShiftedClock`.
import { readFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import { applyShift, clockVariable, type Shift } from './shifted-clock.js'

const readRealClock = Date.now
const readShift = () => JSON.parse(readFileSync(process.env[clockVariable] ?? '', 'utf8')) as Shift

let shift = readShift()
setInterval(() => (shift = readShift()), 200).unref()
Date.now = () => applyShift(shift, readRealClock())

// The daemon compares the time of the boot with the engine's times, which are real. So that time must stay real too.
const readRealUptime = os.uptime
os.uptime = () => readRealUptime() + (Date.now() - readRealClock()) / 1000
syncBuiltinESMExports()
