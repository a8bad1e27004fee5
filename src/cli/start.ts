// The file that users run as `skep`. Node.js parses a whole file before running it, and parsing the full CLI takes
// longer than `skep ps` itself. So the build also makes smaller bundles of `cli-main.ts` for the most common commands
// (see `bundles.json`), and this file imports the right one.
import bundles from './bundles.json' with { type: 'json' }
import { splitLine } from './split-line.js'

const [command = ''] = splitLine(process.argv.slice(2)).words
const [bundle = 'all'] = Object.entries(bundles).find(([, commands]) => commands.includes(command)) ?? []
void import(new URL(`skep-${bundle}.js`, import.meta.url).href)
