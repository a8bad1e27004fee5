import type { TestContext } from 'node:test'
import {
  features,
  latestClusterVersion,
  type FeatureGate,
} from '../../../src/model/cluster/cluster-version.js'

/** Adds a feature of the next cluster version, until the test ends. */
export function inventFeature(t: TestContext, parts: Omit<FeatureGate, 'since' | 'title'>): void {
  const list = features as FeatureGate[]
  list.push({ since: latestClusterVersion + 1, title: 'an invented feature', ...parts })
  t.after(() => list.pop())
}
