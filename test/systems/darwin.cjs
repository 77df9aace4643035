// Preloaded by macos-like.sh. Packages and Node itself still see Linux, so that they load the right native code.
Object.defineProperty(process, 'platform', {
  configurable: true,
  enumerable: true,
  get: () => (/node_modules|node:/.test(new Error().stack?.split('\n')[2] ?? 'node:') ? 'linux' : 'darwin'),
})
process.getBuiltinModule('node:os').platform = () => 'darwin'
process.getBuiltinModule('node:module').syncBuiltinESMExports()
