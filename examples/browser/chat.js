// Produces to and consumes from the topic `chat`, directly over the broker's WebSocket listener.
import { Client, text } from 'millrace/browser'

const form = document.querySelector('form')
const showStatus = (message) => (document.querySelector('[role=status]').textContent = message)

try {
  const bootstrap = new URLSearchParams(location.search).get('broker') ?? 'ws://localhost:9092'
  const client = new Client({ bootstrap })
  await client.admin().createTopics([{ name: 'chat', partitions: 1 }], { ifNotExists: true })

  const producer = client.producer()
  form.addEventListener('submit', (event) => {
    event.preventDefault()
    producer.send({ topic: 'chat', value: form.elements.message.value }).then(
      () => form.reset(),
      (error) => showStatus(error.message),
    )
  })
  form.querySelector('button').disabled = false
  showStatus(`Connected to ${bootstrap}`)

  for await (const { value } of client.consumer({ topics: ['chat'], from: 'beginning', value: text })) {
    const item = document.createElement('li')
    item.textContent = value
    document.querySelector('ul').append(item)
  }
} catch (error) {
  showStatus(error.message)
}
