export { Doctor, type Gauges } from './doctor.js'
export type { Finding } from './finding.js'
