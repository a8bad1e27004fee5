import type { Wording } from '../../deploy/wording.js'

/** Makes the error messages of `src/deploy`, which also serves the API, name the CLI's flags. */
export const flagWording: Wording = {
  pull: '--pull',
  registryAuth: '--with-registry-auth',
  logIn: (registry) => `run 'docker login${registry === undefined ? '' : ` ${registry}`}'`,
}
