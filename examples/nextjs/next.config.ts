import type { NextConfig } from 'next'

process.env.NEXT_TELEMETRY_DISABLED = '1'

export default {
  output: 'standalone',
  // It would look up security advisories on the internet.
  experimental: { agentUpgrade: false },
} satisfies NextConfig
