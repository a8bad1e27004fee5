// Runs the stages of the YAML library. Its syntax tree takes a hundred times the memory of a text, and it recurses for
// each level, so the limits apply while the tree grows.
import { Composer, Lexer, LineCounter, Parser, type CST } from 'yaml'
import { ComposeError } from '../../compose/positions.js'
import { describeTooDeep } from '../../compose/size.js'
import { memoize } from '../../env/memoize.js'
import { formatLimit, limits } from '../../model/limits.js'

/**
 * Cached, because a command reads its project several times: for its name, for a service, and as a whole.
 * @throws {ComposeError} for a file beyond the limits. Syntax errors are in the documents.
 */
export const parseYaml = memoize((text: string, file: string) => {
  const lines = new LineCounter()
  const composer = new Composer({ schema: 'failsafe', uniqueKeys: false })
  return { lines, documents: [...composer.compose(parseSyntax(text, file, lines))] }
})

function* parseSyntax(text: string, file: string, lines: LineCounter): Generator<CST.Token> {
  const parser = new Parser(lines.addNewLine)
  const refusal = (reason: string) => new ComposeError(reason, [], { file, line: lines.lineStarts.length })
  lines.addNewLine(0)
  let tokens = 0
  for (const token of new Lexer().lex(text)) {
    // YAML forbids this character, but the library accepts it.
    if (token.includes('\0')) throw refusal('has a NUL character: write YAML, in a UTF-8 file')
    if (++tokens > limits.yamlTokens.max)
      throw refusal(`exceeds the limit of ${formatLimit(limits.yamlTokens)}: split the file`)
    // Besides the levels, the stack holds the document, its top mapping and a scalar.
    if (parser.stack.length > limits.projectDepth.max + 3) throw refusal(describeTooDeep('YAML'))
    yield* parser.next(token)
  }
  yield* parser.end()
}
