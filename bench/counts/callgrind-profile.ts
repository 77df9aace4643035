/**
 * Reads a callgrind dump of a Node process. With `--separate-callers` a function's name there is its call stack, `f'caller'caller`, and
 * code that V8 generated is named by its address. V8's perf map says which JavaScript function an address belongs to.
 *
 * @see https://valgrind.org/docs/manual/cl-format.html
 */
import { Costs, type Frame } from './costs.ts'

const COLLECTOR = /Scaveng|MarkCompact|Marking(?!Barrier)|Sweep|CollectGarbage/
const FULL_COLLECTION = /18IncrementalMarking(5Start|4Step)E|20MarkCompactCollector14CollectGarbageE/
const COMPILER = /8compiler|8baseline|8Compiler|Deoptimiz/

interface Code extends Frame {
  readonly start: number
  readonly end: number
}

/** @param perfMap - Lines of `start size kind:name url:line:column`, with hexadecimal numbers. */
export function readCallgrindProfile(dump: string, perfMap: string): Costs {
  const findCode = codeFinder(perfMap)
  const costs = new Costs()
  for (const [context, instructions] of selfCosts(dump)) {
    if (FULL_COLLECTION.test(context))
      throw new Error(
        'Cannot count instructions: a full garbage collection ran during the count. Count fewer partitions.',
      )
    const names = context.split("'")
    const generatedIndex = names.findIndex((name) => name.startsWith('0x'))
    const native = names.slice(0, generatedIndex < 0 ? undefined : generatedIndex).join()
    if (COLLECTOR.test(native)) costs.add('collector', '(garbage collection)', instructions)
    else if (COMPILER.test(native)) costs.add('compiler', '(compilation)', instructions)
    else {
      const stack = names.flatMap((name) => (name.startsWith('0x') ? (findCode(Number(name)) ?? []) : []))
      costs.charge(stack, instructions)
    }
  }
  return costs
}

/** The instructions that ran in each context, without those of its callees. */
function selfCosts(dump: string): Map<string, number> {
  const names = new Map<string, string>()
  const costs = new Map<string, number>()
  let context = ''
  let isCall = false
  for (const line of dump.split('\n')) {
    const named = /^(c?fn)=\((\d+)\)(?: (.*))?$/.exec(line)
    if (named !== null) {
      if (named[3] !== undefined) names.set(named[2]!, named[3])
      if (named[1] === 'fn') context = names.get(named[2]!)!
    } else if (line.startsWith('calls=')) isCall = true
    else if (/^[\d+*-]/.test(line)) {
      // The line after `calls=` has the callee's cost.
      if (!isCall) costs.set(context, (costs.get(context) ?? 0) + Number(line.split(' ')[1] ?? 0))
      isCall = false
    }
  }
  return costs
}

function codeFinder(perfMap: string): (address: number) => Code | null {
  const codes: Code[] = []
  for (const line of perfMap.split('\n')) {
    const match = /^(?:0x)?([\da-f]+) ([\da-f]+) (?:JS|Eval|Script):[~^+*]?'?(.*) (\S*?)(?::\d+)*$/.exec(line)
    if (match === null) continue
    const start = Number.parseInt(match[1]!, 16)
    codes.push({ start, end: start + Number.parseInt(match[2]!, 16), name: match[3]!, url: match[4]! })
  }
  const found = new Map<number, Code | null>()
  return (address) => {
    // The last entry counts: V8 reuses the addresses of code that it has collected.
    if (!found.has(address))
      found.set(address, codes.findLast(({ start, end }) => start <= address && address < end) ?? null)
    return found.get(address)!
  }
}
