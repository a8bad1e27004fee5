import { challengeServer } from '../../../src/features/https/worker/challenge-server.js'

/** Answers ACME challenges on a free port of 127.0.0.1, and prints that port. */

const server = challengeServer(() => 'thumbprint').listen(0, '127.0.0.1', () => {
  console.log(JSON.stringify(server.address()))
})
