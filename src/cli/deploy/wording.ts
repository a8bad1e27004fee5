import type { Wording } from '../../deploy/wording.js'

export const flagWording: Wording = {
  pull: '--pull',
  registryAuth: '--with-registry-auth',
  logIn: (registry) => `run 'docker login${registry === undefined ? '' : ` ${registry}`}'`,
}
