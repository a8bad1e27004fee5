// Runs the stages of the YAML library. Its syntax tree takes a hundred times the memory of a text, and it recurses for
// each level, so the limits apply while the tree grows.
import { Composer, Lexer, LineCounter, Parser, type CST } from 'yaml'
import { ComposeError } from '../../compose/positions.js'
import { describeTooDeep } from '../../compose/size.js'
import { memoize } from '../../env/memoize.js'
import { formatLimit, limits } from '../../model/limits.js'

/**
 * Cached, because a command reads its project several times: for its name, for a service, and as a whole.
 * @throws {ComposeError} for a file beyond the limits, and for most syntax errors. The others are in the documents.
 */
export const parseYaml = memoize((text: string, file: string) => {
  const lines = new LineCounter()
  const composer = new Composer({ schema: 'failsafe', uniqueKeys: false })
  // The library would keep every error, with its stack, and a file can have millions. It has no option to stop early.
  let first: ComposeError | undefined
  Object.assign(composer, {
    onError(source: ErrorSource, _code: string, message: string, isWarning = false) {
      if (isWarning) return
      first ??= new ComposeError(message, [], { file, line: lines.linePos(offsetOf(source)).line })
      throw first
    },
  })
  return { lines, documents: [...composer.compose(parseSyntax(text, file, lines))] }
})

type ErrorSource = number | readonly [start: number, ...others: number[]] | { readonly offset: number }

function offsetOf(source: ErrorSource): number {
  if (typeof source === 'number') return source
  return 'offset' in source ? source.offset : source[0]
}

function* parseSyntax(text: string, file: string, lines: LineCounter): Generator<CST.Token> {
  const parser = new Parser(lines.addNewLine)
  const refusal = (reason: string) => new ComposeError(reason, [], { file, line: lines.lineStarts.length })
  lines.addNewLine(0)
  let tokens = 0
  // A carriage return alone ends a line in YAML, but not for the library.
  for (const token of new Lexer().lex(text.replaceAll(/\r(?!\n)/g, '\n'))) {
    // YAML forbids this character, but the library accepts it.
    if (token.includes('\0')) throw refusal('has a NUL character: write YAML, in a UTF-8 file')
    // The library splits a value of several lines into those, so each counts.
    tokens += token === '\n' ? 1 : token.split('\n', limits.yamlTokens.max + 1).length
    if (tokens > limits.yamlTokens.max)
      throw refusal(`exceeds the limit of ${formatLimit(limits.yamlTokens)}: split the file`)
    // Besides the levels, the stack holds the document, its top mapping and a scalar.
    if (parser.stack.length > limits.projectDepth.max + 3) throw refusal(describeTooDeep('YAML'))
    for (const parsed of parser.next(token)) {
      if (parsed.type === 'error') throw refusal(parsed.message)
      yield parsed
    }
  }
  yield* parser.end()
}
