import { roundTrip } from './round-trip.js'

roundTrip({ docker: '20.10', managers: 3, workers: 1 })
