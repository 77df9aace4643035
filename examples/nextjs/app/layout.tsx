import type { ReactNode } from 'react'

export const metadata = { title: 'Reports' }

export default function Layout({ children }: { children: ReactNode }) {
  return (
    <html lang="en">
      <body>
        <h1>
          <a href="/">Reports</a>
        </h1>
        {children}
      </body>
    </html>
  )
}
