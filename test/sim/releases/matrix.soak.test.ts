import { testCells } from './cell.js'
import { actions } from './matrix.js'

testCells(() => true)
testCells(() => true, actions)
