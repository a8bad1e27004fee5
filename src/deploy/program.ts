import { fileURLToPath } from 'node:url'

export const translatorProgram = fileURLToPath(new URL('./translator-main.js', import.meta.url))
