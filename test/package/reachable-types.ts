/** Finds the types that a program can reach from the package's exports although they are not exported, in built declarations. */
import { join } from 'node:path'
import ts from 'typescript'
import { REPOSITORY } from '../support/repository.ts'
import { entryPointsOf } from './entry-points.ts'

/** @returns The name of each such class, and `Class.member` for each of its members. */
export function findReachable(directory: string): { names: string[]; errors: string[] } {
  const entries = entryPointsOf(REPOSITORY).map((name) => join(directory, `${name}.d.ts`))
  const program = ts.createProgram(entries, {
    module: ts.ModuleKind.NodeNext,
    target: ts.ScriptTarget.ES2023,
    types: ['node'],
  })
  const checker = program.getTypeChecker()
  const resolved = (symbol) =>
    symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol
  const exported = new Set(
    entries.flatMap((entry) =>
      checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(entry))).map(resolved),
    ),
  )
  const reached = new Set(exported)
  const errors = []
  const names = new Set<string>()
  const visit = (node) => {
    const name = ts.isTypeReferenceNode(node)
      ? node.typeName
      : ts.isTypeQueryNode(node)
        ? node.exprName
        : ts.isExpressionWithTypeArguments(node)
          ? node.expression
          : ts.isImportTypeNode(node)
            ? node.qualifier
            : undefined
    const symbol = name && checker.getSymbolAtLocation(name)
    if (symbol) reached.add(resolved(symbol))
    ts.forEachChild(node, visit)
  }
  const files = new Set<ts.SourceFile>()
  for (const symbol of reached) {
    for (const declaration of symbol.declarations ?? []) {
      if (!declaration.getSourceFile().fileName.startsWith(directory)) continue
      files.add(declaration.getSourceFile())
      visit(declaration)
      if (exported.has(symbol) || !ts.isClassDeclaration(declaration)) continue
      names.add(symbol.name)
      for (const { name } of declaration.members)
        if (name !== undefined && !ts.isPrivateIdentifier(name)) names.add(`${symbol.name}.${name.getText()}`)
    }
  }
  for (const file of files)
    for (const { messageText } of program.getSemanticDiagnostics(file))
      errors.push(`${file.fileName}: ${ts.flattenDiagnosticMessageText(messageText, ' ')}`)
  return { names: [...names].sort(), errors }
}
