// Finds the service, the tasks and the volumes of a pair.
export {
  findPairHostname,
  findPairService,
  findPairTask,
  listPairCopies,
} from '../../../manager/policy/standby.js'
