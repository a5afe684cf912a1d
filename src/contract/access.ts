/** The requests and responses for users, logins and the HTTPS endpoint. A browser application can import the types. */
import * as Type from 'typebox';
import { grantSchema, tokenScopeSchema } from '../model/index.ts';
import { emptySchema } from './fields.ts';
import type { Operations } from './operation.ts';

const optional = Type.Optional;
const text = (maxLength = 1_024) =>
  Type.String({ minLength: 1, maxLength, description: `1 to ${maxLength} characters` });
const time = Type.String({ format: 'date-time' });
const flag = Type.Boolean();
const list = <T extends Type.TSchema>(items: T) => Type.Array(items, { maxItems: 200 });
const removable = <T extends Type.TSchema>(schema: T, what: string) =>
  optional(Type.Union([schema, Type.Null()], { description: `${what}, or null to remove it` }));
const response = <T extends Type.TProperties>(title: string, fields: T) => Type.Object(fields, { title });
const request = <T extends Type.TProperties>(title: string, fields: T) =>
  Type.Object(fields, {
    title,
    additionalProperties: false,
    description: `an object with only ${Object.keys(fields).join(', ')}`,
  });

export const USER_NAME = /^[a-zA-Z0-9][\w.@+-]{0,127}$/;
const userName = Type.String({
  pattern: USER_NAME.source,
  description: 'up to 128 letters, digits and characters of _.@+-',
});
const password = Type.String({ minLength: 12, maxLength: 1_024, description: '12 to 1024 characters long' });
const version = optional(Type.Integer({ description: 'the version that the change is based on' }));
const grants = list(grantSchema);

const trustFields = {
  Issuer: text(),
  Claims: Type.Array(request('RequiredClaim', { Name: text(128), Value: text() }), { maxItems: 20 }),
  TTLSeconds: Type.Integer({ minimum: 10, maximum: 3_600, description: 'between ten seconds and one hour' }),
};
const trustRule = optional(request('TrustRule', trustFields));

const userSchema = response('User', {
  ID: text(),
  Version: Type.Integer(),
  Name: userName,
  Grants: Type.Array(grantSchema),
  Disabled: flag,
  Login: Type.Unsafe<'password' | 'sso' | 'token' | 'ci'>({ type: 'string', enum: ['password', 'sso', 'token', 'ci'] }),
  Trust: optional(
    response('UserTrust', {
      ...trustFields,
      Audience: Type.String({ description: 'The claim aud that an ID token must have.' }),
    }),
  ),
  CreatedAt: time,
});
export type UserInfo = Type.Static<typeof userSchema>;
const userCreateSchema = request('UserCreate', {
  Name: userName,
  Grants: grants,
  Password: optional(password),
  Trust: trustRule,
});
const userUpdateSchema = request('UserUpdate', {
  Version: version,
  Grants: optional(grants),
  Disabled: optional(flag),
  Password: optional(password),
  Trust: trustRule,
});
const passwordChangeSchema = request('PasswordChange', { CurrentPassword: text(), Password: password });

const credentialSchema = response('Credential', {
  ID: text(),
  User: userName,
  Type: Type.Unsafe<'token' | 'session' | 'certificate'>({ type: 'string', enum: ['token', 'session', 'certificate'] }),
  Name: text(),
  CreatedAt: time,
  ExpiresAt: time,
  Scope: optional(tokenScopeSchema),
  Token: optional(Type.String({ description: 'Present only in the response that creates a token.' })),
});
export type CredentialInfo = Type.Static<typeof credentialSchema>;
const tokenCreateSchema = request('TokenCreate', {
  Name: text(128),
  User: optional(userName),
  TTLSeconds: Type.Integer({ minimum: 1, maximum: 366 * 86_400, description: 'between one second and 366 days' }),
  Scope: optional(tokenScopeSchema),
});

const hasLeader = optional(Type.Boolean({ description: 'Whether the responding manager has a leader.' }));
const loginOptionsSchema = response('LoginOptions', {
  Sso: flag,
  HasLeader: hasLeader,
  CACertificate: optional(Type.String({ description: "Present if the cluster issues the server's certificate." })),
});
export type LoginOptions = Type.Static<typeof loginOptionsSchema>;
const ssoStartSchema = response('SsoStart', { URL: Type.String() });

const loginSchema = request('Login', {
  Username: optional(userName),
  Password: optional(text()),
  Token: optional(text()),
  Sso: optional(request('SsoResult', { CallbackURL: text(8_192), State: text(), CodeVerifier: text() })),
  /** A PKCS #10 request for a P-256 key. With it, the login returns a client certificate instead of a cookie. */
  SigningRequest: optional(text(4_096)),
});
export type LoginRequest = Type.Static<typeof loginSchema>;

const jobLoginSchema = request('JobLogin', {
  IDToken: text(12_288),
  /** The secret that the token should have. A job that sends the same one again renews its token instead of adding one. */
  Token: optional(
    Type.String({ pattern: '^ruche_[\\w-]{43}$', description: 'ruche_ followed by 256 secret bits in base64url' }),
  ),
});
const jobTokenSchema = response('JobToken', {
  Token: Type.String(),
  TTLSeconds: Type.Integer({ description: 'The time until the token expires, unless it is renewed.' }),
});

const sessionSchema = response('Session', {
  User: userSchema,
  Credential: credentialSchema,
  URLs: optional(Type.Array(text(), { description: 'The names of the endpoint, and the addresses of all managers.' })),
  HasLeader: hasLeader,
  Certificate: optional(Type.String()),
  SessionKey: optional(
    Type.String({ description: 'Present only in the response that sets the cookie, which is not valid without it.' }),
  ),
});
export type SessionInfo = Type.Static<typeof sessionSchema>;

const ssoFields = {
  Issuer: text(),
  ClientID: text(),
  Scopes: list(text()),
  UsernameClaim: text(),
  GroupsClaim: text(),
};
const groupGrants = list(request('GroupGrants', { Group: text(), Grants: grants }));

const endpointSchema = response('Endpoint', {
  Version: Type.Integer(),
  Enabled: flag,
  Port: Type.Integer(),
  Names: list(text()),
  URLs: Type.Array(text()),
  FloatingURL: optional(
    Type.String({
      description:
        'The URL at the floating address, if only managers can hold it and the cluster issues the certificate.',
    }),
  ),
  CACertificate: loginOptionsSchema.properties.CACertificate,
  Rotation: optional(
    response('EndpointRotation', {
      At: time,
      GraceUntil: optional(
        Type.String({
          format: 'date-time',
          description: 'Present while clients that trust the previous CA can connect.',
        }),
      ),
    }),
  ),
  Sso: optional(response('SsoProvider', ssoFields)),
  GroupGrants: groupGrants,
  Error: optional(Type.String({ description: 'The reason why the responding manager cannot serve the endpoint.' })),
});
export type EndpointInfo = Type.Static<typeof endpointSchema>;

const endpointUpdateSchema = request('EndpointUpdate', {
  Version: version,
  Enabled: optional(flag),
  Port: optional(Type.Integer({ minimum: 1, maximum: 65_535, description: 'a port from 1 to 65535' })),
  Names: optional(list(text(253))),
  Tls: removable(
    request('ServerCertificate', { Certificate: text(32_768), Key: text(16_384) }),
    'a Certificate and its Key',
  ),
  Sso: removable(
    request('SsoSettings', { ...ssoFields, ClientSecret: optional(text()) }),
    `an object with ${Object.keys(ssoFields).join(', ')}`,
  ),
  GroupGrants: optional(groupGrants),
});
export type EndpointUpdate = Type.Static<typeof endpointUpdateSchema>;

const caRotationSchema = request('CARotation', {
  GraceSeconds: Type.Integer({ minimum: 0, maximum: 366 * 86_400, description: 'between zero and 366 days' }),
});

export const accessOperations = {
  'GET /credentials': {
    id: 'listCredentials',
    summary: 'List the valid tokens, sessions and client certificates',
    permission: ['credential', 'list'],
    response: Type.Array(credentialSchema),
  },
  'POST /credentials': {
    id: 'createToken',
    summary: 'Create an API token',
    permission: ['credential', 'create'],
    request: tokenCreateSchema,
    response: credentialSchema,
  },
  'DELETE /credentials/{id}': {
    id: 'revokeCredential',
    summary: 'Revoke a token, a session or a client certificate',
    permission: ['credential', 'delete'],
    response: emptySchema,
  },
  'GET /endpoint': {
    id: 'getEndpoint',
    summary: 'Get the settings of the HTTPS endpoint and of single sign-on',
    permission: ['endpoint', 'read'],
    response: endpointSchema,
  },
  'POST /endpoint': {
    id: 'updateEndpoint',
    summary: 'Change the given settings of the HTTPS endpoint and of single sign-on',
    permission: ['endpoint', 'update'],
    request: endpointUpdateSchema,
    response: endpointSchema,
  },
  'POST /endpoint/rotate-ca': {
    id: 'rotateEndpointCA',
    summary: 'Replace the CA of the HTTPS endpoint, which ends all logins that use a certificate',
    permission: ['endpoint', 'update'],
    request: caRotationSchema,
    response: endpointSchema,
  },
  'GET /login': {
    id: 'getLoginOptions',
    summary: 'Get the ways to log in',
    permission: ['session', 'read'],
    isPublic: true,
    response: loginOptionsSchema,
  },
  'GET /login/sso': {
    id: 'startSso',
    summary: "Get the address of the identity provider's login page",
    permission: ['session', 'read'],
    isPublic: true,
    requiredQuery: {
      redirect_uri: Type.String({
        description: 'The address to which the provider returns the browser. It must be registered there.',
      }),
      state: Type.String({ description: 'A random value that the client keeps for the login request.' }),
      code_challenge: Type.String({
        description: 'The SHA-256 digest, in base64url, of the random code verifier that the client keeps.',
      }),
    },
    response: ssoStartSchema,
  },
  'POST /login': {
    id: 'login',
    summary: 'Exchange a password, a token or a single sign-on for a session cookie or a client certificate',
    permission: ['session', 'create'],
    isPublic: true,
    request: loginSchema,
    response: sessionSchema,
  },
  'POST /login/ci': {
    id: 'loginJob',
    summary: 'Exchange the ID token of a CI job for a short-lived API token, or renew that token',
    permission: ['session', 'create'],
    isPublic: true,
    request: jobLoginSchema,
    response: jobTokenSchema,
  },
  'GET /session': {
    id: 'getSession',
    summary: "Get the caller's user and credential",
    permission: ['session', 'read'],
    response: sessionSchema,
  },
  'DELETE /session': {
    id: 'logout',
    summary: "Revoke the caller's credential",
    permission: ['session', 'delete'],
    response: emptySchema,
  },
  'POST /session/password': {
    id: 'changePassword',
    summary: "Change the caller's password",
    permission: ['session', 'update'],
    request: passwordChangeSchema,
    response: emptySchema,
  },
  'GET /users': {
    id: 'listUsers',
    summary: 'List the users',
    permission: ['user', 'list'],
    response: Type.Array(userSchema),
  },
  'POST /users': {
    id: 'createUser',
    summary: 'Create a user',
    permission: ['user', 'create'],
    request: userCreateSchema,
    response: userSchema,
  },
  'GET /users/{id}': {
    id: 'getUser',
    summary: 'Get a user by name or ID',
    permission: ['user', 'read'],
    response: userSchema,
  },
  'POST /users/{id}': {
    id: 'updateUser',
    summary: 'Change the given fields of a user',
    permission: ['user', 'update'],
    request: userUpdateSchema,
    response: userSchema,
  },
  'DELETE /users/{id}': {
    id: 'deleteUser',
    summary: 'Remove a user and their credentials',
    permission: ['user', 'delete'],
    response: emptySchema,
  },
} as const satisfies Operations;
