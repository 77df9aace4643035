/** A token issuer with a JWKS endpoint. It has the interface of oauth2-mock-server, which test/compat uses. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { exportJWK, generateKeyPair, SignJWT } from 'jose'

const LIFETIME_SECONDS = 3600

export class OAuth2Server {
  #keys = new Map()
  #server = createServer((_request, response) =>
    response
      .setHeader('content-type', 'application/json')
      .end(JSON.stringify({ keys: this.issuer.keys.toJSON() })),
  )

  issuer = {
    url: 'http://issuer.test',
    keys: {
      generate: async (alg, { kid }) => {
        const { publicKey, privateKey } = await generateKeyPair(alg)
        this.#keys.set(kid, { privateKey, jwk: { ...(await exportJWK(publicKey)), kid, alg } })
      },
      toJSON: () => Array.from(this.#keys.values(), ({ jwk }) => jwk),
    },
    buildToken: ({ kid, scopesOrTransform }) => {
      const { privateKey, jwk } = this.#keys.get(kid)
      const header = { alg: jwk.alg, kid, typ: 'JWT' }
      const iat = Math.floor(Date.now() / 1000)
      const payload = { iss: this.issuer.url, iat, nbf: iat - 10, exp: iat + LIFETIME_SECONDS }
      scopesOrTransform(header, payload)
      return new SignJWT(payload).setProtectedHeader(header).sign(privateKey)
    },
  }

  async start(port, host) {
    await once(this.#server.listen(port, host), 'listening')
  }

  address() {
    return this.#server.address()
  }

  stop() {
    this.#server.close().closeAllConnections()
  }
}
