/** Shows the sign-in form until there is a session, and then the console. */
import { QueryClientProvider } from '@tanstack/react-query'
import { useEffect, useState, type ReactNode } from 'react'
import type { SaslOptions } from '../../browser.ts'
import { forgetSignIn, signOutAllTabs, watchSignOut } from '../session/saved-sign-in.ts'
import { closeSession, openSession, SessionContext } from '../session/session.ts'
import type { Settings } from '../session/settings.ts'
import { SignIn } from './sign-in.tsx'
import { DialogHost } from '../ui/dialog.tsx'
import { Notices } from '../ui/notices.tsx'
import { Shell } from './shell.tsx'

interface Props {
  readonly settings: Settings
  /** The credentials from before a reload. */
  readonly saved: SaslOptions | null
}

export function App({ settings, saved }: Props): ReactNode {
  const [session, setSession] = useState(() =>
    settings.mechanisms.length === 0 ? openSession(settings) : saved && openSession(settings, saved),
  )
  useEffect(() => {
    if (session === null || settings.mechanisms.length === 0) return undefined
    return watchSignOut(() => {
      void forgetSignIn()
      setSession(null)
      document.title = 'Millrace'
      void closeSession(session)
    })
  }, [session, settings])
  if (session === null) return <SignIn settings={settings} onSignedIn={setSession} />
  return (
    <SessionContext value={session}>
      <QueryClientProvider client={session.queries}>
        <Notices>
          <DialogHost>
            <Shell onSignOut={signOutAllTabs} />
          </DialogHost>
        </Notices>
      </QueryClientProvider>
    </SessionContext>
  )
}
