/**
 * Derives a program from a module's declarations. It constructs and reads each exported type, implements and calls each method and
 * function, and passes them as callbacks. It spells out the types as that release had them, as a user's program would.
 */
import ts from 'typescript'

/** One line of the program. */
export interface Use {
  readonly name: string
  readonly code: string
}

export interface TypeProgram {
  /** The imports, from `MODULE`, and copies of the types that have no exported name. */
  readonly preamble: string
  readonly uses: readonly Use[]
}

export const MODULE = 'MODULE_UNDER_TEST'

/** Longer uses spell out the whole table of the protocol, which takes the compiler seconds. */
const USE_LENGTH_MAX = 20_000
const FORMAT = ts.TypeFormatFlags.NoTruncation | ts.TypeFormatFlags.UseAliasDefinedOutsideCurrentScope

/** @param seen - The exports that another entry point's program has used. Gets those of this one. */
export function deriveProgram(program: ts.Program, entry: string, seen: Set<ts.Symbol>): TypeProgram {
  const checker = program.getTypeChecker()
  const exports = checker
    .getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(entry)))
    .filter(({ name }) => name !== 'default')
  const uses = exports.flatMap((one) => {
    const symbol = one.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(one) : one
    if (seen.has(symbol)) return []
    seen.add(symbol)
    return usesOf(checker, one.name, symbol).filter(({ code }) => code.length <= USE_LENGTH_MAX)
  })
  const names = exports.map(({ name }) => name)
  const preamble = [
    `import { ${names.join(', ')} } from '${MODULE}'`,
    'declare function make<T>(): T',
    'declare function take<T>(value: T): void',
    ...copyUnexported(program, uses, new Set(names)),
  ]
  return { uses, preamble: preamble.join('\n') }
}

function usesOf(checker: ts.TypeChecker, name: string, symbol: ts.Symbol): Use[] {
  const print = (type, flags = 0) => checker.typeToString(type, undefined, FORMAT | flags)
  const declaration = symbol.declarations?.find((one) => isTypeDeclaration(one) || ts.isClassDeclaration(one))
  const parameters = declaration?.typeParameters ?? []
  const self = name + angled(parameters.map((one) => one.name.text))
  const uses: Use[] = []
  const add = (label, body) => {
    // For any type arguments, and for the default ones.
    const scopes = [`${angled(parameters.map((one) => one.getText()))}() {`]
    if (parameters.length > 0 && parameters.every((one) => one.default))
      scopes.push(
        `() { ${parameters.map((one) => `type ${one.name.text} = ${one.default.getText()};`).join(' ')}`,
      )
    for (const scope of scopes)
      uses.push({ name: label, code: `void function ${scope} ${body} };`.replace(/\s+/g, ' ') })
  }
  const addSignatures = (label, type, callee, implement) => {
    for (const signature of type.getNonNullableType().getCallSignatures()) {
      const variables = signature.typeParameters ?? []
      const generics = angled(
        variables.map(
          (one) => `${print(one)} extends ${one.getConstraint() ? print(one.getConstraint()) : 'unknown'}`,
        ),
      )
      const inputs = inputsOf(signature)
      const result = print(signature.getReturnType())
      const call = `${callee}${angled(variables.map((one) => print(one)))}(${argumentsOf(inputs)})`
      add(
        `call ${label}`,
        `void function ${generics}() { ${result === 'void' ? call : `take<${result}>(${call})`} }`,
      )
      const typed = inputs.map(({ dots, id, mark, type }) => `${dots}${id}${mark}: ${type}`)
      add(
        `implement ${label}`,
        implement(`function ${generics}(${typed.join()}) { return make<${result}>() }`),
      )
      if (variables.length > 0) continue
      const reads = inputs.map(({ id, type }) => `take<${type}>(${id});`).join(' ')
      add(
        `implement ${label}`,
        implement(
          `(${inputs.map(({ dots, id }) => dots + id).join()}) => { ${reads} return make<${result}>() }`,
        ),
      )
      if (inputs.length === 1) add(`pass ${label} to map`, `make<(${inputs[0].type})[]>().map(${callee})`)
    }
  }
  const inputsOf = (signature) =>
    signature.parameters.map((one, index) => ({
      id: `p${index}`,
      dots: one.valueDeclaration?.dotDotDotToken ? '...' : '',
      mark: one.valueDeclaration?.questionToken ? '?' : '',
      type: print(checker.getTypeOfSymbol(one)),
    }))
  const argumentsOf = (inputs) => inputs.map(({ dots, type }) => `${dots}make<${type}>()`).join()

  if (symbol.flags & ts.SymbolFlags.Value) {
    const type = checker.getTypeOfSymbol(symbol)
    addSignatures(name, type, name, (double) => `take<typeof ${name}>(${double})`)
    for (const signature of type.getConstructSignatures())
      if (isPublic(signature.declaration))
        add(`construct ${name}`, `new ${self}(${argumentsOf(inputsOf(signature))})`)
  }
  if (declaration === undefined) return uses
  const type = checker.getDeclaredTypeOfSymbol(symbol)
  addSignatures(name, type, `make<${self}>()`, (double) => `take<${self}>(${double})`)
  if (ts.isTypeAliasDeclaration(declaration)) {
    const spelled = print(type, ts.TypeFormatFlags.InTypeAlias)
    add(`construct ${name}`, `take<${self}>(make<${spelled}>())`)
    add(`read ${name}`, `take<${spelled}>(make<${self}>())`)
    return uses
  }
  const members = type.getProperties().flatMap((member) => {
    if (member.name.startsWith('#') || !isPublic(member.valueDeclaration)) return []
    const wellKnown = /^__@(\w+)/.exec(member.name)?.[1]
    const key = wellKnown === undefined ? JSON.stringify(member.name) : `Symbol.${wellKnown}`
    const [label, held, access] = [
      `${name}.${wellKnown ?? member.name}`,
      checker.getTypeOfSymbol(member),
      `make<${self}>()[${key}]`,
    ]
    const picked = `Pick<${self}, ${wellKnown === undefined ? key : `typeof ${key}`}>`
    addSignatures(label, held, `${access}!`, (double) => `take<${picked}>({ [${key}]: ${double} })`)
    add(`read ${label}`, `take<${print(held)}>(${access})`)
    return [`[${key}]${member.flags & ts.SymbolFlags.Optional ? '?' : ''}: ${print(held)}`]
  })
  if (ts.isInterfaceDeclaration(declaration))
    add(`construct ${name}`, `take<${self}>(make<{ ${members.join('; ')} }>())`)
  return uses
}

/** A name that several files declare is left out, and so are the uses that need it. */
function copyUnexported(program: ts.Program, uses: readonly Use[], known: Set<string>): string[] {
  const printer = ts.createPrinter({ removeComments: true })
  const declared = new Map()
  for (const file of program.getSourceFiles().filter(({ fileName }) => !fileName.includes('/node_modules/')))
    for (const one of file.statements.filter(isTypeDeclaration))
      declared.set(one.name.text, declared.has(one.name.text) ? null : one)
  const texts = [uses.map(({ code }) => code).join('\n')]
  for (const text of texts)
    for (const [word] of text.matchAll(/\b[A-Z]\w+/g)) {
      const node = known.has(word) ? null : declared.get(word)
      known.add(word)
      if (node) texts.push(printer.printNode(ts.EmitHint.Unspecified, node, node.getSourceFile()))
    }
  return texts.slice(1)
}

function isTypeDeclaration(node: ts.Node): boolean {
  return ts.isInterfaceDeclaration(node) || ts.isTypeAliasDeclaration(node)
}

function isPublic(node: ts.Declaration | undefined): boolean {
  if (node === undefined) return true
  const isHidden = ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'hidden')
  return !isHidden && !(ts.getCombinedModifierFlags(node) & ts.ModifierFlags.NonPublicAccessibilityModifier)
}

function angled(parts: readonly string[]): string {
  return parts.length === 0 ? '' : `<${parts.join(', ')}>`
}
