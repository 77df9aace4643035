/** The product's mark and name. */
import type { ReactNode } from 'react'
import logo from '../logo.svg'

export function Logo(): ReactNode {
  return (
    <div className="logo">
      <img src={logo} alt="" width={28} height={28} />
      Millrace
    </div>
  )
}
