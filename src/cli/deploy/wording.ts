import type { Wording } from '../../deploy/wording.js'
import { leaveDataFlags } from '../../model/service-data.js'

export const flagWording: Wording = {
  pull: '--pull',
  registryAuth: '--with-registry-auth',
  logIn: (registry) => `run 'docker login${registry === undefined ? '' : ` ${registry}`}'`,
  leaveData: leaveDataFlags,
}
