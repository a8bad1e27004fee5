import { loadAll } from '../../src/env/loader.js'
import * as featuresByName from '../../src/features/index.js'

/** All features, for the tests of the whole product. The core's tests run without them. */
export const features = Object.values(featuresByName)
export const managerParts = await loadAll(features.map(({ manager }) => manager))
const featureRoutes = await loadAll(features.map(({ routes }) => routes))
export const allFeatures = { parts: managerParts, routes: featureRoutes }
