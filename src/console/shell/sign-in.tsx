/** The sign-in form of a SASL listener. The address is kept, so a deep link opens once the user has signed in. */
import { Alert, Button, NativeSelect, PasswordInput, Stack, Text, TextInput, Title } from '@mantine/core'
import { useState, type ReactNode } from 'react'
import type { SaslOptions } from '../../browser.ts'
import { Logo } from './logo.tsx'
import { ErrorAlert } from '../ui/states.tsx'
import { saveSignIn } from '../session/saved-sign-in.ts'
import { closeSession, openSession, type Session } from '../session/session.ts'
import type { Mechanism, Settings } from '../session/settings.ts'

/** In order of preference. */
const MECHANISMS: readonly { readonly value: Mechanism; readonly label: string }[] = [
  { value: 'SCRAM-SHA-256', label: 'Password (SCRAM-SHA-256)' },
  { value: 'SCRAM-SHA-512', label: 'Password (SCRAM-SHA-512)' },
  { value: 'PLAIN', label: 'Password (PLAIN)' },
  { value: 'OAUTHBEARER', label: 'Token (OAUTHBEARER)' },
]

interface Props {
  readonly settings: Settings
  readonly onSignedIn: (session: Session) => void
}

export function SignIn({ settings, onSignedIn }: Props): ReactNode {
  const offered = MECHANISMS.filter(({ value }) => settings.mechanisms.includes(value))
  const [mechanism, setMechanism] = useState(offered[0]!.value)
  const [username, setUsername] = useState('')
  const [secret, setSecret] = useState('')
  const [isBusy, setBusy] = useState(false)
  const [error, setError] = useState<Error | null>(null)
  const usesToken = mechanism === 'OAUTHBEARER'

  async function signIn(): Promise<void> {
    const sasl: SaslOptions = usesToken
      ? { mechanism, token: secret }
      : { mechanism, username, password: secret }
    let session: Session | null = null
    setBusy(true)
    try {
      if (mechanism.startsWith('SCRAM') && !isSecureContext)
        throw new Error('Cannot use SCRAM: browsers allow it only over HTTPS or on localhost')
      session = openSession(settings, sasl)
      await session.client.connect()
      await saveSignIn(sasl)
      onSignedIn(session)
    } catch (thrown) {
      setError(thrown as Error)
      setBusy(false)
      if (session !== null) await closeSession(session)
    }
  }

  return (
    <main className="sign-in">
      <form
        className="panel"
        onSubmit={(event) => {
          event.preventDefault()
          void signIn()
        }}
      >
        <Stack p="xl">
          <Logo />
          <div>
            <Title order={1}>Sign in</Title>
            <Text c="dimmed" size="sm">
              to the cluster at {location.host}
            </Text>
          </div>
          {!isSecureContext && <Alert color="yellow">This connection is not encrypted.</Alert>}
          {!usesToken && (
            <TextInput
              label="User name"
              autoComplete="username"
              autoFocus
              required
              withAsterisk={false}
              value={username}
              onChange={(event) => setUsername(event.target.value)}
            />
          )}
          <PasswordInput
            label={usesToken ? 'Token' : 'Password'}
            autoComplete={usesToken ? 'off' : 'current-password'}
            required
            withAsterisk={false}
            value={secret}
            onChange={(event) => setSecret(event.target.value)}
          />
          {offered.length > 1 && (
            <NativeSelect
              label="Method"
              data={offered}
              value={mechanism}
              onChange={(event) => setMechanism(event.target.value as Mechanism)}
            />
          )}
          {error !== null && <ErrorAlert error={error} />}
          <Button type="submit" loading={isBusy}>
            Sign in
          </Button>
        </Stack>
      </form>
    </main>
  )
}
