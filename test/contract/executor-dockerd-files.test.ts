import { Dockerd } from '../lib/engines/dockerd.js'
import { needs } from '../lib/needs.js'
import { containerSuite } from './container-suite.js'

containerSuite('dockerd', needs('engine'), () => Dockerd.start())
