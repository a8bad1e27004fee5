import { roundTrip } from './round-trip.js'

roundTrip({ docker: '28.5', autolock: true, managers: 3, workers: 1 })
