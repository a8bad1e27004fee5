import { Argument, Command } from 'commander'
import { scripts } from './scripts.js'

export const completionCommand = new Command('completion')
  .summary('Print the completion script of a shell')
  .description(
    `Prints a script for your shell. It completes commands, flags, and names of services, stacks, tasks and networks:

  bash        source <(skep completion bash)
  zsh         source <(skep completion zsh)
  fish        skep completion fish | source
  powershell  skep completion powershell | Out-String | Invoke-Expression

Put that line into the file that your shell reads at its start.`,
  )
  .addArgument(new Argument('<shell>').choices(Object.keys(scripts)))
  .action((shell) => console.log(scripts[shell]))
