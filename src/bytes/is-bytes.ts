/** Whether `value` is a `Uint8Array` of any realm. Under jsdom, Node's buffers are not instances of the global class. */
export function isBytes(value: unknown): value is Uint8Array {
  return (
    value instanceof Uint8Array ||
    (ArrayBuffer.isView(value) && Object.prototype.toString.call(value) === '[object Uint8Array]')
  )
}
