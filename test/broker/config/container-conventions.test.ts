/** Settings written for Kafka's images and for its releases with ZooKeeper. */
import { describe, expect, it } from 'vitest'
import { loadBrokerConfig } from '../../../src/broker/config/broker-config.ts'
import { Certificates } from '../../../src/broker/network/certificates.ts'
import { listenerSettings } from '../../../src/broker/config/listener-settings.ts'
import { saslSettingsShape } from '../../../src/broker/config/sasl-settings.ts'

const VOLUME = '/var/lib/kafka/data'
const OPTS = { KAFKA_OPTS: '-Xmx1g -Djava.security.auth.login.config=/jaas' }
const JAAS = `// users
KafkaServer{ a.ScramLoginModule required username="x"; a.PlainLoginModule required user_ada="p;}\\"w"; };
Client { a.PlainLoginModule required user_eve="pw"; };`

function load(variables, files = {}, isWritable = true, volume = VOLUME) {
  return loadBrokerConfig({
    kafkaEnvironment: true,
    isStarting: true,
    environment: new Map(Object.entries(variables)),
    localFiles: {
      read: (path) => (path in files ? Buffer.from(files[path], 'latin1') : null),
      list: (directory) =>
        Object.keys(files)
          .filter((path) => path.startsWith(`${directory}/`))
          .map((path) => path.slice(directory.length + 1)),
      isMountPoint: (path) => path === volume,
      isWritable: () => isWritable,
    },
  })
}
const loadFile = (text) => loadBrokerConfig({ file: { path: 'f', text } })

describe('the conventions of images', () => {
  it.each([{}, { [`${VOLUME}/meta.properties`]: 'version=2' }])('use the volume with %j', (files) => {
    expect(load({}, files).dataDirectory).toBe(VOLUME)
  })

  it.each([
    [{ 'millrace-data/meta.properties': '' }, true, 'already has data'],
    [{ [`${VOLUME}/bootstrap.checkpoint`]: '' }, true, 'Apache Kafka'],
    [{ [`${VOLUME}/meta.properties`]: 'version=0\nbroker.id=1' }, true, 'Apache Kafka'],
    [{}, false, 'cannot write'],
  ])('refuse a start that cannot use the volume, with %j', (files, isWritable, cause) => {
    expect(load({}, files, isWritable)).toMatchObject({
      dataDirectory: 'millrace-data',
      sourceRefusals: [expect.stringContaining(cause)],
    })
    expect(load({ MILLRACE_LOG_DIR: 'millrace-data' }, files, isWritable).sourceRefusals).toEqual([])
  })

  it('read only the server users of a JAAS file', () => {
    expect([...load(OPTS, { '/jaas': JAAS }).saslBootstrapUsers]).toEqual([['ada', 'p;}"w']])
  })

  it.each(['KAFKA_JMX_OPTS', 'KAFKA_HEAP_OPTS', 'JAVA_TOOL_OPTIONS'])('find a JAAS file in %s', (name) => {
    expect(load({ [name]: OPTS.KAFKA_OPTS }, { '/jaas': JAAS }).saslBootstrapUsers.has('ada')).toBe(true)
  })

  it('take the last JAAS file, as the JVM does', () => {
    const stale = '-Djava.security.auth.login.config=/old'
    const variables = { KAFKA_JMX_OPTS: stale, KAFKA_OPTS: `${stale} ${OPTS.KAFKA_OPTS}` }
    expect(load(variables, { '/jaas': JAAS }).saslBootstrapUsers.has('ada')).toBe(true)
  })

  it.each(['${POD_IP}', '$(POD_NAME).kafka', '_{HOSTNAME_COMMAND}', '<your-ip>'])(
    'warn of the placeholder %s in an advertised host',
    (host) => {
      const { warnings } = load({ KAFKA_ADVERTISED_LISTENERS: `PLAINTEXT://${host}:9092` })
      expect(warnings.join()).toContain('placeholder')
    },
  )

  it('accept no minimum for session timeouts', () => {
    expect(load({ KAFKA_GROUP_MIN_SESSION_TIMEOUT_MS: '0' }).warnings).toEqual([])
  })

  it.each([
    [{ MILLRACE_SASL_BOOTSTRAP_USERS: 'bob=pw' }, { '/jaas': JAAS }, 'defines the users'],
    [{}, {}, 'cannot be read'],
    [{}, { '/jaas': JAAS.slice(0, -2) }, 'is not valid'],
  ])('say why a JAAS file is ignored (%#)', (variables, files, cause) => {
    const config = load({ ...OPTS, ...variables }, files)
    expect(config.warnings.join()).toContain(cause)
    expect(config.saslBootstrapUsers.has('ada')).toBe(false)
  })

  const tls = {
    KAFKA_ADVERTISED_LISTENERS: 'SSL://a:9093',
    KAFKA_SSL_KEYSTORE_FILENAME: 'k',
    KAFKA_SSL_KEYSTORE_CREDENTIALS: 'c',
  }

  it('derive listeners and keystores', () => {
    expect(load(tls, { '/etc/kafka/secrets/c': 'pw\n' })).toMatchObject({
      listeners: [{ host: '0.0.0.0', port: 9093, securityProtocol: 'SSL' }],
      sslKeystoreLocation: '/etc/kafka/secrets/k',
      sslKeystorePassword: 'pw',
    })
  })

  it.each([
    [{}, 'required'],
    [{ KAFKA_TLS_CLIENT_AUTH: 'none' }, 'none'],
    [{ KAFKA_CFG_TLS_CLIENT_AUTH: 'requested' }, 'requested'],
    [{ KAFKA_TLS_CLIENT_AUTH: 'yes' }, 'required'],
    [{ KAFKA_CFG_SSL_CLIENT_AUTH: 'none' }, 'none'],
    [{ KAFKA_CFG_SSL_KEYSTORE_LOCATION: '/k' }, 'none'],
  ])('ask for client certificates as Bitnami does with %j', (variables, expected) => {
    const names = ['keystore.pem', 'keystore.key', 'truststore.pem']
    const files = Object.fromEntries(names.map((name) => [`/bitnami/kafka/config/certs/kafka.${name}`, '']))
    expect(load({ KAFKA_CFG_LISTENERS: 'SSL://:9093', ...variables }, files).sslClientAuth).toBe(expected)
  })

  it('add a truststore to an explicit keystore only if client certificates need one', () => {
    const variables = { ...tls, KAFKA_SSL_KEYSTORE_LOCATION: '/k', KAFKA_SSL_TRUSTSTORE_FILENAME: 't' }
    expect(load(variables, { '/k': '' }).sslTruststoreLocation).toBe('')
    expect(
      load({ ...variables, KAFKA_SSL_CLIENT_AUTH: 'required' }, { '/k': '' }).sslTruststoreLocation,
    ).toBe('/etc/kafka/secrets/t')
  })

  it.each(['/mnt/shared', '/bitnami/kafka'])('name the settings file in %s without applying it', (root) => {
    const path = `${root}/config/server.properties`
    expect(load({}, { [path]: 'node.id=7' })).toMatchObject({
      nodeId: 1,
      warnings: [expect.stringContaining(`--config ${path}`)],
    })
  })

  it('create no directory inside that of Kafka', () => {
    expect(load({}, { '/kafka/bootstrap.checkpoint': '' }, true, '/kafka').dataDirectory).toBe(
      'millrace-data',
    )
  })

  it('follow the default port and the JAAS path of Bitnami', () => {
    const config = load(
      { KAFKA_CFG_ADVERTISED_LISTENERS: 'PLAINTEXT://a:19092' },
      { '/opt/bitnami/kafka/config/kafka_jaas.conf': JAAS },
    )
    expect(config.listeners).toMatchObject([{ host: '0.0.0.0', port: 9092 }])
    expect(config.saslBootstrapUsers.has('ada')).toBe(true)
  })

  it('accept Latin-1 in a comment of a JAAS file, but not in a password', () => {
    expect(load(OPTS, { '/jaas': `// René\n${JAAS}` }).saslBootstrapUsers.has('ada')).toBe(true)
    expect(() => load(OPTS, { '/jaas': JAAS.replace('p;', 'é') })).toThrow(
      '/jaas, line 2: it has a character',
    )
    const variables = { KAFKA_SSL_KEYSTORE_FILENAME: 'k', KAFKA_SSL_KEYSTORE_CREDENTIALS: 'c' }
    expect(() => load(variables, { '/etc/kafka/secrets/c': 'é' })).toThrow(
      'secrets/c, line 1: it has a character',
    )
  })

  it('keep PLAIN users off a listener with only SCRAM', () => {
    const config = load(
      {
        ...OPTS,
        KAFKA_LISTENERS: 'IN://:1,OUT://:2',
        KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: 'IN:SASL_PLAINTEXT,OUT:SASL_PLAINTEXT',
        KAFKA_LISTENER_NAME_OUT_SASL_ENABLED_MECHANISMS: 'SCRAM-SHA-512',
      },
      { '/jaas': JAAS },
    )
    expect(
      ['IN', 'OUT'].map((name) => listenerSettings(config, name, saslSettingsShape).saslBootstrapUsers.size),
    ).toEqual([1, 0])
  })

  it('name the address to keep when ZooKeeper must be removed', () => {
    expect(() =>
      load({ KAFKA_ZOOKEEPER_CONNECT: 'z', KAFKA_BROKER_ID: '42', KAFKA_ADVERTISED_HOST_NAME: 'a' }),
    ).toThrow('advertised.listeners=PLAINTEXT://a:9092')
  })

  it('name the edit for a weak signature', async () => {
    const loadKeystores = () => Promise.reject(new Error('SSL routines::ca md too weak'))
    await expect(new Certificates({ loadKeystores }, load(tls)).open()).rejects.toThrow('signed with SHA-1')
  })

  it('list every edit at once', () => {
    const variables = { ...tls, KAFKA_CONTROLLER_QUORUM_VOTERS: '1@a:9093,2@b:9093' }
    expect(() => load(variables, { '/etc/kafka/secrets/k': '\xfe\xed\xfe\xed' })).toThrow(
      /cluster\.id.*cluster\.secret.*JKS/s,
    )
  })
})

describe("the images' variables", () => {
  const LISTENERS = 'SASL_PLAINTEXT://:1,SASL://:2,SASL_HOST://:3'
  const withListeners = (variables) =>
    load({
      KAFKA_LISTENERS: LISTENERS,
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP:
        'SASL_PLAINTEXT:SASL_PLAINTEXT,SASL:SASL_PLAINTEXT,SASL_HOST:SASL_PLAINTEXT',
      KAFKA_SASL_ENABLED_MECHANISMS: 'PLAIN',
      ...variables,
    })
  const warningsAbout = ({ warnings }, word) => warnings.filter((text) => text.includes(word))

  it.each([
    ['KAFKA_CFG_LISTENER_NAME_SASL_PLAINTEXT_SSL_CLIENT_AUTH', 'sasl_plaintext', null],
    ['KAFKA_CFG_LISTENER_NAME_SASL__PLAINTEXT_SSL_CLIENT_AUTH', 'sasl_plaintext', null],
    ['KAFKA_CFG_LISTENER_NAME_SASL_SSL_CLIENT_AUTH', 'sasl', null],
    [
      'KAFKA_LISTENER_NAME_SASL_PLAINTEXT_SSL_CLIENT_AUTH',
      'sasl.plaintext',
      'write listener.name.sasl_plaintext.ssl',
    ],
    ['KAFKA_CFG_LISTENER_NAME_SASL_HOST_SSL_CLIENT_AUTH', 'sasl.host', 'write listener.name.sasl_host.ssl'],
    ['KAFKA_CFG_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH', 'sasl_ssl', 'no listener'],
    ['KAFKA_LISTENER_NAME_SASL_OTHER_SSL_CLIENT_AUTH', 'sasl.other', 'no listener'],
  ])('read %s for the listener %s', (variable, listener, warning) => {
    const config = withListeners({ [variable]: 'required' })
    expect([...config.listenerOverrides]).toEqual([[`listener.name.${listener}.ssl.client.auth`, 'required']])
    expect(warningsAbout(config, 'listener.name.')).toEqual(warning ? [expect.stringContaining(warning)] : [])
  })

  const { raw } = String
  const RULES = 'ssl.principal.mapping.rules'
  const jaas = (options) => `a.PlainLoginModule required ${options};`
  it.each([
    [RULES, raw`RULE:^CN=(\\w+),.*$/$1/`, raw`RULE:^CN=(\w+),.*$/$1/`],
    [RULES, raw`"RULE:^CN\=([\\w-]+)\\.example\\.com$/$1/"`, raw`RULE:^CN=([\w-]+)\.example\.com$/$1/`],
    [RULES, raw`RULE:^CN=(\w+),.*$/$1/`],
    [RULES, raw`RULE:^CN=(.*)\\, (.*)$/$1/`],
    [RULES, raw`RULE:^CN=((?:\\.|[^,])+)$/$1/`],
    [RULES, raw`RULE:^CN=(.*)$/CORP\\svc$1/`],
    [RULES, raw`RULE:^CN=CORP\\\\smith(.*)$/$1/`],
    [RULES, raw`RULE:^CN=CORP\\{2}(.*)$/$1/`],
    [RULES, raw`RULE:^CN=(.*)\\.(.*)$/$1/`],
    ['super.users', raw`User:CN=YWRtaW4\=,O=x;User:CN=Team \#1;User:CN=CORP\\admin`],
    ['super.users', raw`User:CN\=a,O\=x`, 'User:CN=a,O=x'],
    ['ssl.keystore.location', raw`\\srv\\k.p12`],
    ['sasl.jaas.config', jaas(raw`user_a\="p"`), jaas('user_a="p"')],
    ['sasl.jaas.config', `"${jaas(raw`user_a=\"p\"`)}"`, jaas('user_a="p"')],
    ['sasl.jaas.config', `"${jaas('user_a="p"')}"`, jaas('user_a="p"')],
    ['sasl.jaas.config', jaas(raw`user_a="p\\w"`)],
    ['ssl.keystore.password', raw`p\\w`],
    ['ssl.truststore.certificates', raw`a\nb`, 'a\nb'],
    ['super.users', raw`User\:CN=Doe\\, J`, raw`User:CN=Doe\, J`],
    ['super.users', raw`User:CN=Doe\, J`],
  ])('read %s=%s', (key, written, resolved = written) => {
    const variable = `KAFKA_${key.toUpperCase().replaceAll('.', '_')}`
    const config = load({ [variable]: written })
    expect(config.given.get(key)).toBe(resolved)
    expect(warningsAbout(config, `backslashes of ${variable}`)).toHaveLength(Number(resolved === written))
    expect(config.warnings.join()).not.toContain(written)
  })

  it('name the variable that keeps backslashes in a setting of a listener', () => {
    const variable = 'KAFKA_CFG_LISTENER_NAME_SASL_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG'
    expect(warningsAbout(withListeners({ [variable]: jaas(raw`user_a="p\\w"`) }), 'backslashes')).toEqual([
      expect.stringContaining('MILLRACE_LISTENER_NAME_SASL__PLAINTEXT_PLAIN_SASL_JAAS_CONFIG'),
    ])
  })

  it.each(['', '-1', '1.5'])('start with the interval "%s" for the expiry of producers', (value) => {
    const config = load({ KAFKA_PRODUCER_ID_EXPIRATION_CHECK_INTERVAL_MS: value })
    expect(config.producerExpiryCheckMs).toBe(600_000)
    expect(warningsAbout(config, 'producer.id.expiration.check')).toHaveLength(1)
  })

  it.each([
    ['"ada,bob"', '"river,stone"', { ada: 'river', bob: 'stone' }, 0],
    ["'ada'", 'river', { ada: 'river' }, 0],
    ['ada,bob', '"river","stone"', { ada: '"river"', bob: '"stone"' }, 0],
    ['ada', '"river"', { ada: '"river"' }, 1],
  ])('read the users %s with the passwords %s', (users, passwords, expected, warningCount) => {
    const config = withListeners({ KAFKA_CLIENT_USERS: users, KAFKA_CLIENT_PASSWORDS: passwords })
    expect(Object.fromEntries(config.saslBootstrapUsers)).toEqual(expected)
    expect(warningsAbout(config, 'quotes')).toHaveLength(warningCount)
  })
})

describe('a server.properties', () => {
  it('of a single broker with ZooKeeper keeps its address and its authorizer', () => {
    const config = loadFile(
      'zookeeper.connect=z\nport=9\nadvertised.host.name=a\nconfluent.license=x\nauthorizer.class.name=kafka.security.authorizer.AclAuthorizer',
    )
    expect(config.advertisedListeners).toMatchObject([{ host: 'a', port: 9 }])
    expect(config.authorizerClassName).toContain('StandardAuthorizer')
    expect(config.warnings.join()).toContain('single broker')
  })

  it('of a dedicated controller may name the listeners of brokers', () => {
    const config = loadFile(
      'process.roles=controller\nlisteners=C://:9\ncontroller.listener.names=C\ncontroller.quorum.voters=1@a:9\ninter.broker.listener.name=B\nadvertised.listeners=B://b:8',
    )
    expect(config.interBrokerListener).toBe('B')
  })

  it.each([
    'confluent.tier.enable=true',
    'max.decompressed.message.bytes=1000',
    'log.retention.hour=1',
    'zookeeper.connect=z\ndefault.replication.factor=3',
  ])('with %j is rejected', (text) => {
    expect(() => loadFile(text)).toThrow(text.split('=')[0])
  })
})
