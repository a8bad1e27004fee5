import { testYear } from './year.js'

testYear(1)
