import { testCells } from './cell.js'
import { actions, events } from './matrix.js'

// Two diagonals, which have each state and each event once in each order. The soak tests have all cells.
testCells((row, column, layer) => column === (row + 11 - 4 * layer) % Object.keys(events).length)
testCells((row, _, layer) => row % 4 === 2 && layer === 0, actions)
