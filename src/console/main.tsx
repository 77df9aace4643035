/** The console's entry point. The page is an ordinary browser client, with exactly the rights of the user who signs in. */
import '@mantine/core/styles.css'
import 'uplot/dist/uPlot.min.css'
import './shell/theme.css'
import './shell/shell.css'
import './ui/ui.css'
import './cluster/cluster.css'
import './records/records.css'
import { MantineProvider } from '@mantine/core'
import { createRoot } from 'react-dom/client'
import { loadSignIn } from './session/saved-sign-in.ts'
import { readSettings } from './session/settings.ts'
import { App } from './shell/app.tsx'
import { theme } from './shell/theme.ts'

const root = document.getElementById('console')!
const settings = readSettings(root)
const saved = settings.mechanisms.length === 0 ? null : await loadSignIn()

// Turn off Mantine's generated style elements, which the page's Content Security Policy forbids. theme.css defines the variables instead.
createRoot(root).render(
  <MantineProvider theme={theme} defaultColorScheme="auto" withCssVariables={false} withGlobalClasses={false}>
    <App settings={settings} saved={saved} />
  </MantineProvider>,
)
