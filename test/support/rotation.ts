/** The first operation of a sweep that takes every `stride`th. `.ci/run` sets ROTATION from the commit, so that commits cover all of them. */
export function firstOperation(seed: number, stride: number): number {
  return 1 + ((seed + Number(process.env['ROTATION'] ?? 0)) % stride)
}
