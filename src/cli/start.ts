// The file that users run as `skep`. Node.js parses all of a file before it runs any, which for the whole CLI takes
// longer than `skep ps` itself. So the daily commands also have smaller bundles of `cli-main.ts`, and this picks one.
import bundles from './bundles.json' with { type: 'json' }
import { splitLine } from './split-line.js'

const [command = ''] = splitLine(process.argv.slice(2)).words
const [bundle = 'all'] = Object.entries(bundles).find(([, commands]) => commands.includes(command)) ?? []
void import(new URL(`skep-${bundle}.js`, import.meta.url).href)
