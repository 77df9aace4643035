/**
 * Reads Avro's binary encoding into the shape of a reader's schema (Avro specification 1.12, "Schema Resolution"). Data plane.
 * If the two schemas are incompatible in one place, only values that use that place fail.
 */
import { setProperty } from '../core/exact-json.ts'
import type { Decode } from '../core/format.ts'
import { SchemaFault, within } from '../core/schema-fault.ts'
import { ValueReader } from '../core/value-reader.ts'
import { fromBytes, fromReal, INT32, toInteger, type ValueStyle } from '../core/values.ts'
import { isPromotable, matchFields, namesMatch } from './avro-compatibility.ts'
import { encodeDefault } from './avro-encoder.ts'
import { typeName, type AvroEnum, type AvroRecord, type AvroType, type AvroUnion } from './avro-schema.ts'
import { decimalScale, fromDecimal, isWrapped, shapeOf } from './avro-values.ts'

type Read = (input: ValueReader) => unknown

export function avroDecoder(writer: AvroType, reader: AvroType, style: ValueStyle): Decode {
  const read = new Decoders(style).of(writer, reader)
  return (bytes, start) => {
    const input = new ValueReader(bytes, start)
    const value = read(input)
    if (input.position < input.end)
      throw new SchemaFault('', `${input.end - input.position} bytes follow the value`)
    return value
  }
}

class Decoders {
  readonly #style: ValueStyle
  /** The cached record readers, by writer type and then by reader type. */
  readonly #records = new Map<AvroRecord, Map<AvroRecord, Read>>()

  constructor(style: ValueStyle) {
    this.#style = style
  }

  of(writer: AvroType, reader: AvroType): Read {
    if (writer.kind === 'union') {
      const reads: (Read | undefined)[] = []
      return (input) => {
        const index = Number(input.zigzag())
        const branch = writer.branches[index]
        if (branch === undefined) throw new SchemaFault('', `the union has no branch ${index}`)
        return (reads[index] ??= this.of(branch, reader))(input)
      }
    }
    if (reader.kind === 'union') return this.#intoUnion(writer, reader)
    if (!matches(writer, reader)) return unreadable(writer, reader)
    if (writer.kind === 'record' && reader.kind === 'record') return this.#record(writer, reader)
    if (writer.kind === 'enum' && reader.kind === 'enum') return enumeration(writer, reader)
    if ('items' in writer && 'items' in reader)
      return collection(writer.kind === 'map', this.of(writer.items, reader.items))
    return this.#scalar(writer, reader)
  }

  #scalar(writer: AvroType, reader: AvroType): Read {
    const style = this.#style
    switch (reader.kind) {
      case 'boolean':
        return (input) => input.byte() !== 0
      case 'int':
        return (input) => toInteger(input.zigzag(), INT32, 'an int')
      case 'long':
        return style.usesBigInt ? (input) => BigInt(input.zigzag()) : (input) => input.zigzag()
      case 'float':
      case 'double':
        if (writer.kind === 'float')
          return (input) => fromReal(input.fixed(4).getFloat32(0, true), style, true)
        if (writer.kind === 'double')
          return (input) => fromReal(input.fixed(8).getFloat64(0, true), style, false)
        return (input) => Number(input.zigzag())
      case 'string':
        return (input) => input.text(input.zigzag())
      case 'bytes':
      case 'fixed': {
        const scale = decimalScale(reader, style)
        return (input) => {
          const bytes = input.raw(reader.kind === 'fixed' ? reader.size : input.zigzag())
          return scale === null ? fromBytes(bytes, style) : fromDecimal(bytes, scale)
        }
      }
      default:
        return () => null
    }
  }

  #intoUnion(writer: AvroType, reader: AvroUnion): Read {
    const candidates = reader.branches.filter((one) => matches(writer, one))
    const branch = candidates.find((one) => typeName(one) === typeName(writer)) ?? candidates[0]
    if (branch === undefined) return unreadable(writer, reader)
    const read = this.of(writer, branch)
    const name = typeName(branch)
    if (branch.kind !== 'null' && isWrapped(reader, this.#style)) return (input) => ({ [name]: read(input) })
    const shapes = reader.branches.map((one) => shapeOf(one, this.#style))
    if (!this.#style.isJson || shapeOf(branch, this.#style) !== 'number' || !shapes.includes('string'))
      return read
    // Wrap values such as "NaN" in their branch name, so that they are not mistaken for the union's string branch.
    return (input) => {
      const value = read(input)
      return typeof value === 'string' ? { [name]: value } : value
    }
  }

  #record(writer: AvroRecord, reader: AvroRecord): Read {
    const byReader = this.#records.get(writer) ?? new Map<AvroRecord, Read>()
    this.#records.set(writer, byReader)
    // Build the functions that read the record's fields on first use, which prevents endless recursion for recursive types.
    let steps: readonly Step[] | undefined
    const read: Read =
      byReader.get(reader) ??
      ((input) => {
        steps ??= this.#steps(writer, reader)
        const record: Record<string, unknown> = {}
        input.enter()
        input.count(steps.length)
        for (const step of steps) {
          try {
            const value = step.read(input)
            if (step.isKept) setProperty(record, step.name, value)
          } catch (error) {
            throw within(step.name, error)
          }
        }
        input.leave()
        return record
      })
    byReader.set(reader, read)
    return read
  }

  /** Builds the steps that read a record: first the writer's fields, then the defaults of fields that only the reader has. */
  #steps(writer: AvroRecord, reader: AvroRecord): Step[] {
    const matched = [...matchFields(reader, writer)]
    const targets = new Map(matched.map(([field, [written]]) => [written, field]))
    const steps = writer.fields.map((written): Step => {
      const { name, type } = targets.get(written) ?? written
      return { name, read: this.of(written.type, type), isKept: targets.has(written) }
    })
    for (const [field, [written]] of matched) {
      if (written !== undefined) continue
      if (field.json['default'] === undefined)
        throw new SchemaFault(field.name, "the writer lacks this field, and the reader's has no default")
      const bytes = encodeDefault(field)
      const read = this.of(field.type, field.type)
      steps.push({ name: field.name, read: () => read(new ValueReader(bytes)), isKept: true })
    }
    return steps
  }
}

interface Step {
  readonly name: string
  readonly read: Read
  readonly isKept: boolean
}

function matches(writer: AvroType, reader: AvroType): boolean {
  if (writer.kind !== reader.kind) return isPromotable(reader, writer)
  if (writer.kind === 'fixed' && reader.kind === 'fixed' && writer.size !== reader.size) return false
  return !('name' in writer && 'name' in reader) || namesMatch(reader, writer)
}

function unreadable(writer: AvroType, reader: AvroType): Read {
  return () => {
    throw new SchemaFault('', `the reader's ${typeName(reader)} cannot read the writer's ${typeName(writer)}`)
  }
}

function enumeration(writer: AvroEnum, reader: AvroEnum): Read {
  const known = new Set(reader.symbols)
  const symbols = writer.symbols.map((symbol) => (known.has(symbol) ? symbol : reader.json['default']))
  return (input) => {
    const index = Number(input.zigzag())
    if (symbols[index] === undefined)
      throw new SchemaFault('', `${reader.name} has no symbol ${writer.symbols[index] ?? index}`)
    return symbols[index]
  }
}

function collection(isMap: boolean, read: Read): Read {
  return (input) => {
    const items: unknown[] = []
    const entries: Record<string, unknown> = {}
    for (let count = Number(input.zigzag()); count !== 0; count = Number(input.zigzag())) {
      // A negative count is followed by the size of the block.
      if (count < 0) input.zigzag()
      input.count(Math.abs(count))
      for (let left = Math.abs(count); left > 0; left--) {
        if (isMap) setProperty(entries, input.text(input.zigzag()), read(input))
        else items.push(read(input))
      }
    }
    return isMap ? entries : items
  }
}
