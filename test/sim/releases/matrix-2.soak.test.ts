import { testQuarter } from './cell.js'

testQuarter(2)
