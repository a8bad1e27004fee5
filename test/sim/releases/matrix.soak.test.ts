import { testCells } from './cell.js'

testCells(() => true)
