/** Confirms a completed action, briefly. */
import { Notification } from '@mantine/core'
import { createContext, useEffect, useState, type ReactNode } from 'react'
import { visible } from './format.ts'

const SHOWN_MS = 6000

export const NoticeContext = createContext<(notice: { readonly text: string }) => void>(() => undefined)

export function Notices({ children }: { readonly children: ReactNode }): ReactNode {
  const [notice, setNotice] = useState<{ readonly text: string } | null>(null)
  useEffect(() => {
    const timer = setTimeout(() => setNotice(null), SHOWN_MS)
    return () => clearTimeout(timer)
  }, [notice])
  return (
    <NoticeContext value={setNotice}>
      {children}
      <div className="notice" aria-live="polite">
        {notice !== null && (
          <Notification
            color="green"
            role="status"
            withBorder
            closeButtonProps={{ 'aria-label': 'Dismiss' }}
            onClose={() => setNotice(null)}
          >
            {visible(notice.text)}
          </Notification>
        )}
      </div>
    </NoticeContext>
  )
}
