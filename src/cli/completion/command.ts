import { Argument, Command } from 'commander'
import { printUnwrapped } from '../output.js'

/** The completion script for each shell. Each script gets its candidates from `skep __complete`. */
const scripts: Readonly<Record<string, string>> = {
  bash: `_skep() {
  local IFS=$'\\n' line reply=()
  while read -r line; do
    [[ $line == :* ]] && break
    reply+=("\${line%%$'\\t'*}")
  done < <("\${COMP_WORDS[0]}" __complete "\${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)
  COMPREPLY=("\${reply[@]}")
  [[ $line == :6 ]] && compopt -o nospace
  [[ $line == :0 ]] && COMPREPLY=($(compgen -f -- "\${COMP_WORDS[COMP_CWORD]}"))
}
complete -o filenames -F _skep skep`,
  zsh: `#compdef skep
_skep() {
  local line; local -a found
  while IFS= read -r line; do
    [[ $line == :* ]] && break
    found+=("\${\${line//:/\\\\:}/$'\\t'/:}")
  done < <("\${words[1]}" __complete "\${(@)words[2,CURRENT]}" 2>/dev/null)
  case $line in
    :0) _files ;;
    :6) _describe skep found -S '' ;;
    *) _describe skep found ;;
  esac
}
if [[ $funcstack[1] == _skep ]]; then _skep "$@"; else compdef _skep skep; fi`,
  fish: `function __skep_complete
  set -l words (commandline -opc) (commandline -ct)
  set -l lines ($words[1] __complete $words[2..] 2>/dev/null)
  test "$lines[-1]" = :0; and __fish_complete_path (commandline -ct)
  string match -v -- ':*' $lines
end
complete -c skep -f -a '(__skep_complete)'`,
  powershell: `Register-ArgumentCompleter -Native -CommandName skep -ScriptBlock {
  param($typed, $ast, $cursor)
  $words = @($ast.CommandElements | Select-Object -Skip 1 | ForEach-Object { "$_" })
  if ($typed -eq '') { $words += '""' }
  & skep __complete @words 2>$null | Where-Object { $_ -notlike ':*' } | ForEach-Object {
    $value, $text = $_ -split "\`t", 2
    if (-not $text) { $text = $value }
    [System.Management.Automation.CompletionResult]::new($value, $value, 'ParameterValue', $text)
  }
}`,
}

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
  .action((shell) => printUnwrapped(`${scripts[shell]}\n`))
