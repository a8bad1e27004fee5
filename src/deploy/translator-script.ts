import { fileURLToPath } from 'node:url'

export const translatorScript = fileURLToPath(new URL('./translator-main.js', import.meta.url))
