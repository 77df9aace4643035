import ts from 'typescript'

/** A sample as JavaScript, for the versions of Node that cannot run TypeScript. Like the others, it removes only what is marked as a type. */
export function stripTypes(text: string): string {
  const compilerOptions = {
    module: ts.ModuleKind.ESNext,
    target: ts.ScriptTarget.ES2022,
    verbatimModuleSyntax: true,
  }
  return ts.transpileModule(text, { compilerOptions }).outputText
}
