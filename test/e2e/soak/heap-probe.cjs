// Preloaded into a broker: on SIGUSR2 it collects garbage, and logs the memory that is still in use.
const { getHeapCodeStatistics, setFlagsFromString } = process.getBuiltinModule('node:v8')
const { runInNewContext } = process.getBuiltinModule('node:vm')

setFlagsFromString('--expose-gc')
const gc = runInNewContext('gc')
setFlagsFromString('--no-expose-gc')

process.on('SIGUSR2', () => {
  gc()
  gc() // Buffers are released after the collection that finds them.
  const usage = process.memoryUsage()
  const { code_and_metadata_size: machineCode, bytecode_and_metadata_size: bytecode } =
    getHeapCodeStatistics()
  console.error(`memory ${JSON.stringify({ ...usage, code: machineCode + bytecode })}`)
})
