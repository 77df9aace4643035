/**
 * Finds the events of the warnings and errors that src/ and cli/ can log. The type checker supplies computed levels.
 *
 * Invariant: every call of a method `warn` or `error` is returned, is listed in `NOT_SOURCES`, or makes the search throw.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import ts from 'typescript'
import { REPOSITORY } from '../support/repository.ts'

const LEVELS = ['warn', 'error']

/** Calls that build an exception or forward another call's line, as the start of `<path> <call>`. */
const NOT_SOURCES = [
  'cli/apply/entry.ts this.error(',
  'cli/apply/read-declaration.ts entry.error(',
  'cli/apply/read-declaration.ts configs.error(',
  'cli/terminal/notices.ts this.warn(message, fields)',
  'src/client/adapt-logger.ts pino[level](',
  'src/client/outage-log.ts logger.warn(message, ',
  'src/env/sim/sim-node.ts logger[level](message, ',
  'src/node/unreferenced-client.ts logger[level](message, fields)',
]

/** The arguments that the parameters of a helper have at one of its calls. */
type Arguments = ReadonlyMap<ts.Node, ts.Expression>

export function findLogEvents(): string[] {
  const paths = ['src', 'cli']
    .flatMap((folder) =>
      readdirSync(join(REPOSITORY, folder), { recursive: true, encoding: 'utf8' }).map((name) =>
        join(REPOSITORY, folder, name),
      ),
    )
    .filter((path) => /\.tsx?$/.test(path) && /(\.warn|\.error|\])(\?\.)?\(/.test(readFileSync(path, 'utf8')))
    .sort()
  const { config } = ts.readConfigFile(join(REPOSITORY, 'tsconfig.json'), (path) => ts.sys.readFile(path))
  const program = ts.createProgram(paths, {
    ...ts.convertCompilerOptionsFromJson(config.compilerOptions, REPOSITORY).options,
    types: [],
  })
  const reader = new CallReader(program.getTypeChecker())
  return paths.flatMap((path) => {
    const name = relative(REPOSITORY, path).replaceAll('\\', '/')
    return descendantsOf(program.getSourceFile(path), ts.isCallExpression)
      .filter((call) => reader.levelsOf(call).length > 0)
      .filter((call) => !NOT_SOURCES.some((start) => `${name} ${call.getText()}`.startsWith(start)))
      .flatMap((call) => {
        const events = reader.eventsOf(call)
        if (events.length > 0 && events.every((event) => /^\w+\.\w+$/.test(event))) return events
        throw new Error(
          `Cannot find the event of a log call in ${name}; give it as a literal: ${call.getText()}`,
        )
      })
  })
}

class CallReader {
  readonly #checker: ts.TypeChecker

  constructor(checker: ts.TypeChecker) {
    this.#checker = checker
  }

  levelsOf({ expression: callee }: ts.CallExpression): string[] {
    if (ts.isPropertyAccessExpression(callee)) return LEVELS.filter((level) => level === callee.name.text)
    if (!ts.isElementAccessExpression(callee)) return []
    const type = this.#checker.getTypeAtLocation(callee.argumentExpression)
    const types = type.isUnion() ? type.types : [type]
    return LEVELS.filter((level) => types.some((each) => each.isStringLiteral() && each.value === level))
  }

  eventsOf(call: ts.CallExpression): string[] {
    const [message, fields] = call.arguments
    if (fields === undefined) return []
    if (
      propertyOf(this.#valueOf(fields), 'event')
        ?.getText()
        .match(/^`audit\.|\.fields\.event$/)
    )
      return this.#eventsOfObjects(call)
    return this.#callersOf(message).flatMap((given) => this.#events(fields, given))
  }

  /** The audit log and the serializers describe a line in an object with a `message`, and log all such objects in one call. */
  #eventsOfObjects(call: ts.CallExpression): string[] {
    return descendantsOf(call.getSourceFile(), ts.isObjectLiteralExpression).flatMap((object) => {
      const [message, fields, level] = ['message', 'fields', 'level'].map((key) => propertyOf(object, key))
      if (message === undefined) return []
      if (fields !== undefined) return this.#events(fields, new Map())
      const event = `audit.${(object.parent as ts.PropertyAssignment).name.getText()}`
      return this.#textsOf(level, new Map()).some((each) => LEVELS.includes(each)) ? [event] : []
    })
  }

  #events(object: ts.Expression, given: Arguments): string[] {
    const event = propertyOf(this.#valueOf(object), 'event')
    return event === undefined ? [''] : this.#textsOf(event, given)
  }

  /** If the message is a parameter of a helper, the arguments of each call of that helper in the same file. */
  #callersOf(message: ts.Expression): Arguments[] {
    const parameter = this.#declarationOf(message)
    if (parameter === undefined || !ts.isParameter(parameter)) return [new Map()]
    const helper = parameter.parent
    return descendantsOf(message.getSourceFile(), ts.isCallExpression)
      .filter((call) => this.#checker.getResolvedSignature(call)?.declaration === helper)
      .map((call) => new Map(call.arguments.map((each, index) => [helper.parameters[index], each])))
  }

  /** Every text that the expression can have. */
  #textsOf(expression: ts.Expression, given: Arguments): string[] {
    const node = this.#valueOf(given.get(this.#declarationOf(expression)) ?? expression)
    if (ts.isStringLiteralLike(node)) return [node.text]
    if (ts.isConditionalExpression(node))
      return [node.whenTrue, node.whenFalse].flatMap((each) => this.#textsOf(each, given))
    if (ts.isTemplateExpression(node))
      return node.templateSpans.reduce(
        (starts, span) =>
          starts.flatMap((start) =>
            this.#textsOf(span.expression, given).map((text) => start + text + span.literal.text),
          ),
        [node.head.text],
      )
    return [`<${expression.getText()}>`]
  }

  /** Follows constants to their values. */
  #valueOf(node: ts.Expression): ts.Expression {
    const declaration = this.#declarationOf(node)
    const isConstant =
      declaration !== undefined &&
      ts.isVariableDeclaration(declaration) &&
      (declaration.parent.flags & ts.NodeFlags.Const) !== 0
    return isConstant && declaration.initializer !== undefined ? this.#valueOf(declaration.initializer) : node
  }

  #declarationOf(node: ts.Expression): ts.Declaration | undefined {
    if (!ts.isIdentifier(node)) return undefined
    const symbol = ts.isShorthandPropertyAssignment(node.parent)
      ? this.#checker.getShorthandAssignmentValueSymbol(node.parent)
      : this.#checker.getSymbolAtLocation(node)
    const isImported = symbol !== undefined && (symbol.flags & ts.SymbolFlags.Alias) !== 0
    return (isImported ? this.#checker.getAliasedSymbol(symbol) : symbol)?.valueDeclaration
  }
}

function propertyOf(object: ts.Expression, key: string): ts.Expression | undefined {
  if (!ts.isObjectLiteralExpression(object)) return undefined
  const property = object.properties.find(({ name }) => name?.getText() === key)
  if (property === undefined) return undefined
  return ts.isPropertyAssignment(property) ? property.initializer : (property.name as ts.Identifier)
}

function descendantsOf<T extends ts.Node>(root: ts.Node, isWanted: (node: ts.Node) => node is T): T[] {
  const found: T[] = []
  const visit = (node: ts.Node): void => {
    if (isWanted(node)) found.push(node)
    ts.forEachChild(node, visit)
  }
  visit(root)
  return found
}
