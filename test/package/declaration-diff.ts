/**
 * Finds changes of a module's declarations that break a strict TypeScript program.
 *
 * The compiler's own assignability does not do: it compares classes with private fields by identity, methods bivariantly, and
 * accepts the removal of an option. This walks both versions from every export instead. What the program receives may only
 * narrow, and what it passes may only widen. An exported type that no function uses counts as both.
 *
 * Not compared: members tagged `@hidden`, and conditional or indexed types that depend on a type parameter.
 */
import ts from 'typescript'

/** `out`: the program receives the value. `in`: it passes it. */
type Direction = 'in' | 'out'

const DEFERRED = ts.TypeFlags.Instantiable
const STRUCTURED = ts.TypeFlags.Object | ts.TypeFlags.Intersection

/** @returns One line per break, which starts with the type or export that has it. */
export function findBreaks(program: ts.Program, entries: readonly (readonly [string, string])[]): string[] {
  const diff = new DeclarationDiff(program)
  const pairs = entries.flatMap(([before, after]) => diff.pairExports(before, after))
  const breaks = [
    ...pairs.flatMap((pair) => diff.compareValue(pair)),
    ...pairs.flatMap((pair) => diff.compareType(pair)),
  ]
  return [...new Set(breaks)].sort()
}

interface ExportPair {
  readonly name: string
  readonly before: ts.Symbol
  readonly after: ts.Symbol | undefined
}

class DeclarationDiff {
  readonly #program: ts.Program
  readonly #checker: ts.TypeChecker
  /** A pair that is still being compared counts as compatible, which ends recursion. */
  readonly #results = new Map<ts.Type, Map<ts.Type, Partial<Record<Direction, string[]>>>>()

  constructor(program: ts.Program) {
    this.#program = program
    this.#checker = program.getTypeChecker()
  }

  pairExports(beforeFile: string, afterFile: string): ExportPair[] {
    const after = this.#exportsOf(afterFile)
    return Array.from(this.#exportsOf(beforeFile), ([name, before]) => ({
      name,
      before,
      after: after.get(name),
    }))
  }

  compareValue({ name, before, after }: ExportPair): string[] {
    if (!(before.flags & ts.SymbolFlags.Value)) return []
    if (after === undefined || !(after.flags & ts.SymbolFlags.Value)) return [`${name}: no longer exported`]
    return this.#compare(
      this.#checker.getTypeOfSymbol(before),
      this.#checker.getTypeOfSymbol(after),
      'out',
      name,
    )
  }

  compareType({ name, before, after }: ExportPair): string[] {
    if (!(before.flags & ts.SymbolFlags.Type)) return []
    if (after === undefined || !(after.flags & ts.SymbolFlags.Type)) return [`${name}: no longer exported`]
    const [old, now] = [before, after].map((symbol) => this.#checker.getDeclaredTypeOfSymbol(symbol))
    const isUsed = [...this.#results.keys()].some(
      (type) => type === old || (type.aliasSymbol ?? type.symbol) === before,
    )
    const isClass = (before.flags & ts.SymbolFlags.Class) !== 0
    const directions: Direction[] = isClass
      ? ['out']
      : isUsed || this.#isPartOfUnion(old)
        ? []
        : ['in', 'out']
    const parameters = [before, after].map(({ declarations }) => {
      const declaration = declarations!.find(
        (one) => !ts.isVariableDeclaration(one),
      ) as ts.InterfaceDeclaration
      return (declaration.typeParameters ?? []).map((one) => this.#checker.getTypeAtLocation(one))
    })
    return [
      ...this.#compareTypeParameters(parameters[0], parameters[1], name),
      ...directions.flatMap((direction) => this.#compare(old, now, direction, name)),
    ]
  }

  /** `Codec | undefined` is a new union that does not remember `Codec`. */
  #isPartOfUnion(type: ts.Type): boolean {
    return [...this.#results.keys()].some(
      (other) => other.isUnion() && membersOf(type).every((member) => other.types.includes(member)),
    )
  }

  #exportsOf(file: string): Map<string, ts.Symbol> {
    const checker = this.#checker
    const symbols = checker.getExportsOfModule(
      checker.getSymbolAtLocation(this.#program.getSourceFile(file)!)!,
    )
    return new Map(
      symbols.map((one) => [
        one.name,
        one.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(one) : one,
      ]),
    )
  }

  #compare(old: ts.Type, now: ts.Type, direction: Direction, outerPath: string): string[] {
    const byNew = this.#results.get(old) ?? new Map<ts.Type, Partial<Record<Direction, string[]>>>()
    this.#results.set(old, byNew)
    if (old === now) return []
    const symbol = old.aliasSymbol ?? old.getSymbol()
    const isNamed =
      symbol !== undefined &&
      (symbol.flags & (ts.SymbolFlags.Interface | ts.SymbolFlags.Class | ts.SymbolFlags.TypeAlias)) !== 0
    const path = isNamed && !this.#isExternal(symbol) ? symbol.name : outerPath
    // The lines for a primitive or a literal name the place where it is used, so they cannot be shared.
    if (!(old.flags & STRUCTURED)) return this.#compareNew(old, now, direction, path)
    const results = byNew.get(now) ?? {}
    byNew.set(now, results)
    if (results[direction] === undefined) {
      results[direction] = []
      results[direction] = [...new Set(this.#compareNew(old, now, direction, path))]
    }
    return results[direction]
  }

  #compareNew(old: ts.Type, now: ts.Type, direction: Direction, path: string): string[] {
    const checker = this.#checker
    if (old.isUnion() || now.isUnion()) return this.#compareUnions(old, now, direction, path)
    if (old.flags & DEFERRED && now.flags & DEFERRED) return []
    const [source, target] = direction === 'out' ? [now, old] : [old, now]
    const changed = (): string[] => [
      `${path}: ${checker.typeToString(old)} became ${checker.typeToString(now)}`,
    ]
    if (!(old.flags & STRUCTURED && now.flags & STRUCTURED))
      return checker.isTypeAssignableTo(source, target) ? [] : changed()
    const isExternal = (type: ts.Type): boolean =>
      checker.isTupleType(type) || this.#isExternal(type.getSymbol())
    const isMapped = (type: ts.Type): boolean =>
      ((type as ts.ObjectType).objectFlags & ts.ObjectFlags.Mapped) !== 0
    if (![old, now].some((type) => isExternal(type) && !isMapped(type)))
      return this.#compareObjects(old, now, direction, path)
    const [oldTarget, newTarget] = [old, now].map((type) => (type as Partial<ts.TypeReference>).target)
    const isWiderArray = checker.isArrayType(source) && target.getSymbol()?.name === 'ReadonlyArray'
    if (oldTarget === undefined || (oldTarget !== newTarget && !isWiderArray))
      return checker.isTypeAssignableTo(source, target) ? [] : changed()
    const [before, after] = [old, now].map((type) => checker.getTypeArguments(type as ts.TypeReference))
    return before
      .slice(0, oldTarget.typeParameters?.length ?? 0)
      .flatMap((argument, index) => this.#compare(argument, after[index], direction, path))
  }

  #compareUnions(old: ts.Type, now: ts.Type, direction: Direction, path: string): string[] {
    const [sources, targets] = (direction === 'out' ? [now, old] : [old, now]).map(membersOf)
    return sources.flatMap((source) => {
      if (targets.includes(source)) return []
      const isStructured = (source.flags & STRUCTURED) !== 0
      const attempts: string[][] = []
      for (const target of targets) {
        const breaks =
          direction === 'out'
            ? this.#compare(target, source, direction, path)
            : this.#compare(source, target, direction, path)
        if (breaks.length === 0) return []
        if (
          isStructured &&
          target.flags & STRUCTURED &&
          source.getSymbol()?.name === target.getSymbol()?.name
        )
          attempts.push(breaks)
      }
      const name = this.#checker.typeToString(source)
      const closest = attempts.sort((one, other) => one.length - other.length).at(0)
      return (
        closest ?? [
          direction === 'out' ? `${path}: may now be ${name}` : `${path}: no longer accepts ${name}`,
        ]
      )
    })
  }

  #compareObjects(old: ts.Type, now: ts.Type, given: Direction, path: string): string[] {
    const checker = this.#checker
    // A program cannot implement a class with private fields: it passes an instance that it has received.
    const isNominal = old.getProperties().some(({ name }) => name.startsWith('#'))
    const direction = isNominal ? 'out' : given
    const [before, after] = [old, now].map(publicProperties)
    const breaks: string[] = []
    for (const [name, property] of before) {
      if (isInternal(property)) continue
      const place = `${path}.${name}`
      const successor = after.get(name)
      if (successor === undefined) {
        breaks.push(`${place}: removed`)
        continue
      }
      if (direction === 'in' && isOptional(property) && !isOptional(successor))
        breaks.push(`${place}: now required`)
      if (!isReadonly(property) && isReadonly(successor)) breaks.push(`${place}: now read-only`)
      breaks.push(
        ...this.#compare(
          checker.getTypeOfSymbol(property),
          checker.getTypeOfSymbol(successor),
          direction,
          place,
        ),
      )
    }
    for (const [name, property] of after)
      if (direction === 'in' && !before.has(name) && !isOptional(property) && !isInternal(property))
        breaks.push(`${path}.${name}: now required`)
    for (const { keyType, type } of checker.getIndexInfosOfType(old)) {
      const successor = checker.getIndexInfosOfType(now).find((info) => info.keyType === keyType)
      breaks.push(
        ...(successor
          ? this.#compare(type, successor.type, direction, path)
          : [`${path}: index signature removed`]),
      )
    }
    for (const kind of [ts.SignatureKind.Call, ts.SignatureKind.Construct]) {
      const [olds, news] = [old, now].map((type) =>
        checker.getSignaturesOfType(type, kind).filter(({ declaration }) => isPublic(declaration)),
      )
      for (const signature of olds) {
        const attempts = news.map((successor) =>
          this.#compareSignatures(signature, successor, direction, path),
        )
        breaks.push(
          ...(attempts.sort((one, other) => one.length - other.length).at(0) ?? [
            `${path}: no longer callable`,
          ]),
        )
      }
    }
    return breaks
  }

  #compareSignatures(old: ts.Signature, now: ts.Signature, direction: Direction, path: string): string[] {
    const checker = this.#checker
    const required = ({ parameters }: ts.Signature): number =>
      parameters.filter(
        ({ valueDeclaration: one }) =>
          !(one && ts.isParameter(one) && (checker.isOptionalParameter(one) || one.dotDotDotToken)),
      ).length
    const breaks = this.#compareTypeParameters(old.typeParameters ?? [], now.typeParameters ?? [], path)
    if (direction === 'out' && required(now) > required(old)) breaks.push(`${path}: needs more arguments`)
    if (now.parameters.length < old.parameters.length) breaks.push(`${path}: has fewer parameters`)
    for (const [index, { name }] of old.parameters.slice(0, now.parameters.length).entries()) {
      const [before, after] = [old, now].map((one) => one.getTypeParameterAtPosition(index))
      breaks.push(...this.#compare(before, after, direction === 'out' ? 'in' : 'out', `${path}(${name})`))
    }
    if (direction === 'out' && old.getReturnType().flags & ts.TypeFlags.Void) return breaks
    return [...breaks, ...this.#compare(old.getReturnType(), now.getReturnType(), direction, `${path}()`)]
  }

  #compareTypeParameters(old: readonly ts.Type[], now: readonly ts.Type[], path: string): string[] {
    if (now.length < old.length || now.slice(old.length).some((one) => one.getDefault() === undefined))
      return [`${path}: has other type parameters`]
    const unknown = this.#checker.getUnknownType()
    return old.flatMap((before, index) => {
      const after = now[index]
      const place = `${path}<${before.symbol.name}>`
      const fallback = before.getDefault()
      return [
        ...this.#compare(before.getConstraint() ?? unknown, after.getConstraint() ?? unknown, 'in', place),
        ...(fallback === undefined
          ? []
          : this.#compare(fallback, after.getDefault() ?? unknown, 'out', place)),
      ]
    })
  }

  #isExternal(symbol: ts.Symbol | undefined): boolean {
    return symbol?.declarations?.[0]?.getSourceFile().fileName.includes('/node_modules/') === true
  }
}

function membersOf(type: ts.Type): readonly ts.Type[] {
  return type.isUnion() ? type.types : [type]
}

function publicProperties(type: ts.Type): Map<string, ts.Symbol> {
  const properties = type
    .getProperties()
    .filter(({ name, valueDeclaration }) => !name.startsWith('#') && isPublic(valueDeclaration))
  // The name of a symbol-keyed property ends in an ID.
  return new Map(properties.map((one) => [one.name.replace(/@\d+$/, ''), one]))
}

function isPublic(declaration: ts.Declaration | undefined): boolean {
  if (declaration === undefined) return true
  if (ts.getCombinedModifierFlags(declaration) & ts.ModifierFlags.Private) return false
  return !ts.getJSDocTags(declaration).some(({ tagName }) => tagName.text === 'hidden')
}

function isOptional({ flags }: ts.Symbol): boolean {
  return (flags & ts.SymbolFlags.Optional) !== 0
}

function isReadonly(property: ts.Symbol): boolean {
  const { flags, valueDeclaration } = property
  // A property of a mapped type, such as `Partial<T>`, has no declaration of its own. Only the compiler's internal flags tell.
  if (ts.getCheckFlags(property) & ts.CheckFlags.Readonly) return true
  if (flags & ts.SymbolFlags.Accessor) return !(flags & ts.SymbolFlags.SetAccessor)
  return (
    valueDeclaration !== undefined &&
    (ts.getCombinedModifierFlags(valueDeclaration) & ts.ModifierFlags.Readonly) !== 0
  )
}

/** The published declarations leave it out. */
function isInternal(property: ts.Symbol): boolean {
  return property.getJsDocTags().some(({ name }) => name === 'internal')
}
