/** Lets a kafkajs program connect through the brokers' WebSocket listeners. */
export { webSocketSocketFactory } from './node/kafkajs.ts'
export type { KafkajsSocketRequest, WebSocketSocketFactoryOptions } from './node/kafkajs.ts'
