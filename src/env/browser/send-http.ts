/** HTTP requests with `fetch`, in browsers and in Node. */
import type { SendHttp } from '../http-client.ts'

export const sendHttp: SendHttp = async ({ url, method, headers, body, signal, responseBytesMax }) => {
  const response = await fetch(url, { method, headers, body, signal, redirect: 'manual' }).catch(
    (error: unknown) => {
      // Throw the cause if there is one, because Node's outer message is always "fetch failed".
      throw error instanceof Error && error.cause instanceof Error && error.cause.message !== ''
        ? error.cause
        : error
    },
  )
  const reader = (response.body as ReadableStream<Uint8Array> | null)?.getReader()
  const decoder = new TextDecoder()
  let text = ''
  let size = 0
  for (let chunk = await reader?.read(); chunk?.done === false; chunk = await reader?.read()) {
    size += chunk.value.length
    if (size > responseBytesMax) {
      await reader?.cancel()
      throw new Error(`the response has more than ${responseBytesMax} bytes`)
    }
    text += decoder.decode(chunk.value, { stream: true })
  }
  return { status: response.status, body: text + decoder.decode() }
}
