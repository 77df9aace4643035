/** The version and commit of this build. A test keeps the version equal to that of package.json. */

/** Defined by the bundler (scripts/vite.node.config.ts). */
declare const BUILD_COMMIT: string | undefined

export const PACKAGE_VERSION = '0.9.0'

/**
 * The abbreviated commit hash, with `+changes` if the checkout had uncommitted changes. `unknown` if the build was not made from
 * a checkout.
 */
export const COMMIT: string = typeof BUILD_COMMIT === 'string' ? BUILD_COMMIT : 'unknown'
