import { fileURLToPath } from 'node:url'

/** The path of the script that a manager starts as a child process to translate a Compose model into specs. */
export const translatorScript = fileURLToPath(new URL('./translator-main.js', import.meta.url))
