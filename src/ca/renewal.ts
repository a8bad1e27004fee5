import type { Env } from '../env/env.js'

const minuteMs = 60_000

/**
 * Returns the time until a certificate should be renewed, or 0 if it is overdue. Picks a random minute between 50% and
 * 80% of the lifetime, so that nodes do not all renew at once. A certificate that is not yet valid counts as new.
 * Behaviour: moby/swarmkit ca/renewer.go, calculateRandomExpiry.
 */
export function renewalDelayMs(
  env: Env,
  certificate: { readonly notBeforeMs: number; readonly notAfterMs: number },
): number {
  const { notBeforeMs, notAfterMs } = certificate
  const lifetimeMinutes = (notAfterMs - notBeforeMs) / minuteMs
  const earliest = Math.floor(lifetimeMinutes * 0.5)
  const latest = Math.floor(lifetimeMinutes * 0.8)
  const chosen = latest - earliest < 1 ? earliest : earliest + env.randomInt(latest - earliest)
  const ageMs = Math.max(0, env.nowMs() - notBeforeMs)
  return Math.max(0, chosen * minuteMs - ageMs)
}
