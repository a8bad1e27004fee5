// Loaded into a host's migration service, to interrupt it at chosen steps. The files in /root/traps choose them.
const fs = require('node:fs')

// `crash-STEP` suspends the service so many milliseconds after the step has begun. The test then cuts the power.
const { writeSync } = fs
fs.writeSync = (fd, text, ...rest) => {
  const path = `/root/traps/crash-${/"step":"([\w-]+)","msg":"beginning/.exec(text)?.[1]}`
  if (fs.existsSync(path)) {
    const suspend = () => {
      fs.renameSync(path, '/root/traps/sprung')
      process.kill(process.pid, 'SIGSTOP')
    }
    setTimeout(suspend, Number(fs.readFileSync(path, 'utf8')))
  }
  return writeSync(fd, text, ...rest)
}

// `refuse-STEP` makes the service refuse the coordinator's calls for that step.
const { parse } = JSON
JSON.parse = (text, reviver) => {
  const value = parse(text, reviver)
  if (value?.step !== undefined && fs.existsSync(`/root/traps/refuse-${value.step}`))
    throw new Error('refused')
  return value
}
