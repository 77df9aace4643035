/**
 * An ESLint rule: no call spreads an array of unknown length into its arguments, because too many arguments throw a RangeError.
 * A tuple of fixed length may be spread.
 */
import ts from 'typescript'

/** @param {ts.TypeChecker} checker @param {ts.Type} type @returns {boolean} */
function hasFixedLength(checker, type) {
  const resolved = checker.getBaseConstraintOfType(type) ?? type
  if (resolved.isUnion()) return resolved.types.every((each) => hasFixedLength(checker, each))
  if (!checker.isTupleType(resolved)) return false
  const { target } = /** @type {ts.TupleTypeReference} */ (resolved)
  return (target.combinedFlags & ts.ElementFlags.Variable) === 0
}

export const noUnboundedSpread = {
  meta: {
    type: 'problem',
    schema: [],
    messages: {
      unbounded:
        'Cannot spread an array of unknown length into a call: a long one throws a RangeError. Pass the array, or use src/base/arrays.ts.',
    },
  },
  /** @param {any} context */
  create(context) {
    const services = context.sourceCode.parserServices
    const checker = services.program.getTypeChecker()
    return {
      /** @param {any} node */
      ':matches(CallExpression, NewExpression) > SpreadElement'(node) {
        if (!hasFixedLength(checker, services.getTypeAtLocation(node.argument)))
          context.report({ node, messageId: 'unbounded' })
      },
    }
  },
}
