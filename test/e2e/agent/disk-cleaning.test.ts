import { describeSmallDisk } from './disk-cleaning-suite.js'

describeSmallDisk("Docker's classic store", {
  engine: 'docker',
  diskMegabytes: 64,
  deployments: 9,
  resources: ['bytes'],
})
