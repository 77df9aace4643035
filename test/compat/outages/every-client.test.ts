/** Every client of the matrix, through every kind of outage. */
import { allClients } from '../support/matrix-clients.ts'
import { OUTAGES, testOutages } from './outages.ts'

testOutages(await allClients(), Object.keys(OUTAGES))
