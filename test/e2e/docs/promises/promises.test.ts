import { after, before, suite, test } from 'node:test'
import { needs } from '../../../lib/needs.js'
import { Lab, labNeeds } from './lab.js'
import { proofs } from './proofs.js'

suite("the promises in the README's table", { skip: needs(...labNeeds) }, () => {
  let lab: Lab
  before(async () => {
    lab = await Lab.create()
  })
  after(() => lab?.bed.stop())

  for (const proof of proofs) test(proof.name, (t) => proof.run(lab, t))
})
