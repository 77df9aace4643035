/** The closed loop of the load generators for jobs. */

/** Makes `count` calls, `concurrency` at a time. @returns Calls a second. */
export async function perSecond(
  count: number,
  concurrency: number,
  call: (index: number) => Promise<unknown>,
): Promise<number> {
  const startMs = performance.now()
  let nextIndex = 0
  const callInTurn = async (): Promise<void> => {
    while (nextIndex < count) await call(nextIndex++)
  }
  await Promise.all(Array.from({ length: concurrency }, callInTurn))
  return (1000 * count) / (performance.now() - startMs)
}
