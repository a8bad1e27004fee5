import check from './check.sh.js'
import clone from './clone.sh.js'
import common from './common.sh.js'
import exchange from './exchange.sh.js'
import heartbeat from './heartbeat.sh.js'
import main from './main.sh.js'
import primary from './primary.sh.js'
import server from './server.sh.js'
import settings from './settings.sh.js'
import sql from './sql.sh.js'
import standby from './standby.sh.js'

/**
 * The first process of a database's container, in POSIX shell because the image has nothing else. It starts PostgreSQL
 * through the image's own entrypoint, and needs no skepd to go on. `main` comes last, because it runs the entry point.
 */
export const supervisorScript: string = [
  common,
  exchange,
  sql,
  heartbeat,
  settings,
  server,
  check,
  primary,
  clone,
  standby,
  main,
].join('\n')
