/** A sortable table that renders only the rows in view, so its cost does not grow with their number. */
import { useMediaQuery } from '@mantine/hooks'
import { useVirtualizer } from '@tanstack/react-virtual'
import { ArrowDown, ArrowUp } from 'lucide-react'
import { useRef, useState, type KeyboardEvent, type ReactNode } from 'react'
import { formatCount } from './format.ts'
import { Name } from './text.tsx'

export interface Column<T> {
  /** Empty for the last column if it has the row's actions, which then stay in view. */
  readonly title: string
  /** A CSS grid track. Default: an equal share. */
  readonly width?: string
  readonly isNumeric?: boolean
  readonly cell: (row: T) => ReactNode
  readonly sortBy?: (row: T) => string | number | null
}

interface Props<T> {
  readonly label: string
  readonly rows: readonly T[]
  readonly columns: readonly Column<T>[]
  /** The titles of the columns that come first on a phone, where the others need scrolling. */
  readonly firstOnPhone?: readonly string[]
  readonly keyOf: (row: T) => string | number
  readonly empty: ReactNode
  /** A CSS length. Default: the height that remains on a page with a single table. */
  readonly maxHeight?: string
  /** Handles a click anywhere in the row. One cell must have a button or link with the same effect for keyboard users. */
  readonly onRowClick?: (row: T) => void
}

interface Order {
  readonly title: string
  readonly sign: 1 | -1
}

const ROW_HEIGHT = 40
/** The media query for phones. It must match ui.css. */
const PHONE = '(max-width: 560px)'

export function useIsPhone(): boolean {
  return useMediaQuery(PHONE, false, { getInitialValueInEffect: false })
}

export function numberColumn<T>(
  title: string,
  valueOf: (row: T) => number | null,
  format = formatCount,
): Column<T> {
  return {
    title,
    width: 'minmax(var(--number-width, 96px), 0.7fr)',
    isNumeric: true,
    cell: (row) => format(valueOf(row)),
    sortBy: valueOf,
  }
}

/** @param section - Links each name to its page in this section. */
export function nameColumn<T>(title: string, textOf: (row: T) => string, section?: string): Column<T> {
  return {
    title,
    width: 'minmax(140px, 2fr)',
    cell: (row) => <Name text={textOf(row)} {...(section !== undefined && { to: [section, textOf(row)] })} />,
    sortBy: textOf,
  }
}

export function DataTable<T>(props: Props<T>): ReactNode {
  const { label, keyOf, empty, maxHeight = 'max(320px, 100vh - 110px)', onRowClick } = props
  const isPhone = useIsPhone()
  const columns = isPhone ? withFirst(props.columns, props.firstOnPhone ?? []) : props.columns
  const [order, setOrder] = useState<Order | null>(null)
  const rows = sorted(props.rows, columns, order)
  const scroller = useRef<HTMLDivElement>(null)
  const virtualizer = useVirtualizer({
    count: rows.length,
    getScrollElement: () => scroller.current,
    estimateSize: () => ROW_HEIGHT,
    overscan: 6,
  })
  if (rows.length === 0) return empty
  const gridTemplateColumns = columns.map(({ width = 'minmax(110px, 1fr)' }) => width).join(' ')
  return (
    <div
      className="table"
      role="table"
      aria-label={label}
      aria-rowcount={rows.length + 1}
      ref={scroller}
      style={{ maxHeight }}
    >
      <div role="row" aria-rowindex={1} className="table-head" style={{ gridTemplateColumns }}>
        {columns.map((column) => (
          <Heading key={column.title} column={column} order={order} onOrder={setOrder} />
        ))}
      </div>
      <div role="rowgroup" style={{ height: virtualizer.getTotalSize() }} onKeyDown={moveFocus}>
        {virtualizer.getVirtualItems().map(({ index, start }) => {
          const row = rows[index]!
          return (
            <div
              key={keyOf(row)}
              role="row"
              aria-rowindex={index + 2}
              data-clickable={onRowClick && true}
              style={{ gridTemplateColumns, top: start, height: ROW_HEIGHT }}
              onClick={() => onRowClick?.(row)}
            >
              {columns.map(({ title, isNumeric, cell }) => (
                <div
                  key={title}
                  role="cell"
                  data-numeric={isNumeric}
                  data-actions={title === '' || undefined}
                >
                  {cell(row)}
                </div>
              ))}
            </div>
          )
        })}
      </div>
    </div>
  )
}

interface HeadingProps<T> {
  readonly column: Column<T>
  readonly order: Order | null
  readonly onOrder: (order: Order) => void
}

function Heading<T>({ column: { title, isNumeric, sortBy }, order, onOrder }: HeadingProps<T>): ReactNode {
  const sign = order?.title === title ? order.sign : null
  const direction = sign === 1 ? 'ascending' : 'descending'
  return (
    <div role="columnheader" data-numeric={isNumeric} aria-sort={sign === null ? undefined : direction}>
      {sortBy === undefined ? (
        title
      ) : (
        <button type="button" onClick={() => onOrder({ title, sign: sign === 1 ? -1 : 1 })}>
          {title}
          {sign === 1 && <ArrowUp size={12} />}
          {sign === -1 && <ArrowDown size={12} />}
        </button>
      )}
    </div>
  )
}

function withFirst<T>(columns: readonly Column<T>[], titles: readonly string[]): readonly Column<T>[] {
  const rankOf = ({ title }: Column<T>): number =>
    titles.includes(title) ? titles.indexOf(title) : titles.length
  return columns.toSorted((a, b) => rankOf(a) - rankOf(b))
}

function sorted<T>(rows: readonly T[], columns: readonly Column<T>[], order: Order | null): readonly T[] {
  const sortBy = columns.find(({ title }) => title === order?.title)?.sortBy
  if (order === null || sortBy === undefined) return rows
  return rows
    .map((row) => ({ row, value: sortBy(row) ?? -Infinity }))
    .sort((a, b) => order.sign * (Number(a.value > b.value) - Number(a.value < b.value)))
    .map(({ row }) => row)
}

function moveFocus(event: KeyboardEvent): void {
  if (event.key !== 'ArrowDown' && event.key !== 'ArrowUp') return
  const row = (event.target as Element).closest('[role=row]')
  const next = event.key === 'ArrowDown' ? row?.nextElementSibling : row?.previousElementSibling
  const target = next?.querySelector<HTMLElement>('a, button')
  if (target === null || target === undefined) return
  event.preventDefault()
  target.focus()
}
