/** The outage that every commit gets. kafka-python stays with a replica to which it is redirected, even if that replica rejects it. */
import { kafkaPython } from '../support/matrix-clients.ts'
import { testOutages } from './outages.ts'

testOutages([kafkaPython()], ['two brokers are paused'])
