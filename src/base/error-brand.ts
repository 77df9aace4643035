/** Lets `instanceof` recognize an error of another copy of the library: a program can load both `millrace` and `millrace-client`. */

/**
 * Marks an error class with a global symbol that `instanceof` checks. Call it once for each exported error class. An unmarked
 * subclass keeps the usual meaning of `instanceof`.
 *
 * @param name - The name of the symbol, which must never change. The class's own name is not used, because minifiers rename it.
 */
export function brandErrorClass(errorClass: { readonly prototype: Error }, name: string): void {
  const brand = Symbol.for(`millrace.${name}`)
  Object.defineProperty(errorClass.prototype, brand, { value: true })
  Object.defineProperty(errorClass, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      if (this !== errorClass) return Function.prototype[Symbol.hasInstance].call(this, value)
      return typeof value === 'object' && value !== null && brand in value
    },
  })
}
