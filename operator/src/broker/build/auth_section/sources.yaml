# Every field of sources and tokens.
presence: {enabled: true, emqxEvents: true}
auth:
  noMatch: Deny
  disconnectOnDenial: true
  deniedWill: Drop
  clientId: Any
  movedUsers: [{from: auth.password_file, to: backend, user: fleet}]
  unverifiedUserNames: true
  http: {url: 'http://accounts/', allowPlainHttp: true}
  jwt:
  - {issuer: a, anyAudience: true, jwksUrl: 'http://keys/', allowPlainHttp: true}
  - {issuer: b, audience: [mqtt], publicKey: {secretName: public-key, key: pem}, publishClaim: publ, subscribeClaim: subs}
  sources:
  - name: backend
    onDeny: Continue
    timeoutMs: 1000
    requestsMax: 16
    loginCacheSeconds: 5
    topicCacheSeconds: 10
    withoutAnswer: AllowKnown
    knownSeconds: 600
    http:
      format: GoAuthJson
      allowPlainHttp: true
      ca: {secretName: ca, key: ca.crt}
      cert: {secretName: client, key: tls.crt}
      key: {secretName: client, key: tls.key}
      headers: {X-Client: '${clientid}'}
      secretHeaders: {Authorization: {secretName: header, key: value}}
      login:
        url: https://backend/login
        method: Put
        encoding: Json
        fields: {userName: '${username}', More: {format: KeptAsIs, count: 1}}
        secretFields: {apiKey: {secretName: field, key: value}}
      superuser: {url: 'http://backend/admins/${username}', method: Get}
      topics: {url: 'https://backend/acl', encoding: Form, fields: {acc: '${acc}'}}
      checkRead: true
  - name: emqx
    postgres:
      url: postgres://mqtt@db/accounts
      password: {secretName: db, key: password}
      ca: {secretName: db, key: ca.crt}
      format: Emqx
      loginQuery: SELECT password_hash, salt FROM users WHERE name = ${username}
      passwordHash: {algorithm: Pbkdf2, saltPosition: Suffix, function: Sha512, iterations: 1000}
  - name: go-auth
    postgres:
      urlFrom: {secretName: db, key: uri}
      format: GoAuth
      loginQuery: SELECT hash FROM users WHERE name = $1
      superuserQuery: SELECT count(*) FROM admins WHERE name = $1
      topicsQuery: SELECT topic FROM acls WHERE name = $1 AND rw = $2
      passwordHash: {saltEncoding: Utf8}
  - name: tokens
    jwt:
      anyIssuer: true
      anyAudience: true
      secret: {secretName: hmac, key: value}
      secretBase64: true
      algorithms: [HS384]
      tokenFrom: Username
      userFrom: Connect
      claims: {deviceId: '${clientid}'}
      requireExpiry: false
      disconnectAtExpiry: false
      aclClaim: acl
  - {name: files, passwordFile: {}}
  - name: acl
    rules:
    - permission: Allow
      action: Publish
      topics: ['a/${username}/#', 'eq #']
      username: Ann
      clientid: 'no'
      usernameRe: ^A
      clientidRe: o$
      ipaddr: [10.0.0.0/8]
      clientAttrs: {teamName: Red}
      qos: [0, 1]
      retain: false
    - {permission: Deny}
