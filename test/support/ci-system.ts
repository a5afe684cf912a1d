import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Duplex } from 'node:stream';
import Provider, { type Client, type ClientMetadata, type SigningAlgorithmWithNone } from 'oidc-provider';

/** The claims of a job that GitHub Actions or Forgejo has started for a push. */
export const GITHUB_CLAIMS = {
  sub: 'repo:acme/shop:ref:refs/heads/main',
  repository: 'acme/shop',
  repository_id: '1234',
  ref: 'refs/heads/main',
  run_id: '77',
  actor: 'alice',
};

interface TokenOptions {
  readonly algorithm?: SigningAlgorithmWithNone;
  /** A negative value results in an expired token. */
  readonly lifetimeSeconds?: number;
}

export type CiSystem = Awaited<ReturnType<typeof startCiSystem>>;

/** Starts a real OpenID provider on loopback. It issues the ID tokens of jobs, also through the interface of GitHub Actions. */
export async function startCiSystem() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  let provider = newProvider(issuer);
  /** The claims of the running jobs, by their `Authorization` header. */
  const jobs = new Map<string | undefined, object>();
  const state = { isDown: false, requests: 0 };

  const issue = async (audience: string, claims: object, options: TokenOptions = {}) => {
    const { algorithm = 'RS256', lifetimeSeconds = 300 } = options;
    // The provider makes the ID of a client the audience of its tokens. Its types omit the constructor's parameter.
    const client = new (provider.Client as new (metadata: ClientMetadata) => Client)({
      client_id: audience,
      client_secret: 'a secret with at least thirty-two characters',
      redirect_uris: ['https://unused.example'],
      id_token_signed_response_alg: algorithm,
    });
    const token = new provider.IdToken({}, { client });
    for (const [name, value] of Object.entries(claims)) token.set(name, value);
    return token.issue({ use: 'idtoken', expiresAt: Math.floor(Date.now() / 1_000) + lifetimeSeconds });
  };
  const serve = async (request: IncomingMessage, response: ServerResponse) => {
    state.requests++;
    const { pathname, searchParams } = new URL(request.url ?? '', issuer);
    if (state.isDown) return response.writeHead(503).end();
    if (pathname !== '/id-token') return provider.callback()(request, response);
    const claims = jobs.get(request.headers.authorization);
    if (claims === undefined || !searchParams.has('api-version')) return response.writeHead(401).end();
    return response.end(JSON.stringify({ value: await issue(searchParams.get('audience') ?? '', claims) }));
  };
  server.on('request', serve);
  return {
    issuer,
    state,
    issue,
    /** Returns the variables that GitHub Actions and Forgejo give to a job with these claims. */
    startJob(claims: object = GITHUB_CLAIMS) {
      const token = randomUUID();
      jobs.set(`Bearer ${token}`, claims);
      return {
        ACTIONS_ID_TOKEN_REQUEST_URL: `${issuer}/id-token?api-version=2.0`,
        ACTIONS_ID_TOKEN_REQUEST_TOKEN: token,
      };
    },
    /** Serves a connection that has arrived elsewhere, as from another network namespace. */
    accept: (connection: Duplex) => void server.emit('connection', connection),
    replaceKey() {
      provider = newProvider(issuer);
    },
    stop: () => void server.close().closeAllConnections(),
  };
}

function newProvider(issuer: string): Provider {
  const key = generateKeyPairSync('rsa', { modulusLength: 2_048 }).privateKey.export({ format: 'jwk' });
  return new Provider(issuer, {
    jwks: { keys: [key] },
    enabledJWA: { idTokenSigningAlgValues: ['RS256', 'HS256'] },
    features: { devInteractions: { enabled: false } },
  });
}
