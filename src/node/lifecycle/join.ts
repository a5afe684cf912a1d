import { type Clock, messageOf, RucheError, withTimeout } from '../../base/index.ts';
import { isRootOfToken, parseJoinToken } from '../../ca/index.ts';
import { managerError } from '../../manager/index.ts';
import { JOIN_PROBE_NAMES, type PortProber, tunnelPorts } from '../../model/index.ts';
import {
  type AgentConnection,
  type AgentMessage,
  joinTransport,
  type ManagerMessage,
  type RemoteManager,
  rpcError,
  type Transport,
  tlsNetwork,
} from '../../rpc/index.ts';
import { parseRemoteAddress } from '../address.ts';
import { nodeError } from '../errors.ts';
import type { NodeIdentity } from '../identity/node-identity.ts';
import { rootAuthorizer } from '../identity/peer-authorization.ts';
import { commonPeerOptions, type PeerContext, tlsCredentialsOf } from '../identity/peers.ts';
import type { MemberContext } from '../member-context.ts';

/** The timeout for one response. The manager must persist the new node before it responds. */
const RESPONSE_TIMEOUT_MS = 10_000;

export type JoinMessage = Extract<AgentMessage, { kind: 'join' }>;
export type Joined = Extract<ManagerMessage, { kind: 'joined' }>;
type Rejection = Extract<ManagerMessage, { kind: 'joinRejected' }>;

export interface JoinOptions {
  readonly clock: Clock;
  /** A transport from `joinTransport`, which verifies the peer's certificate against the root that it presents. */
  readonly transport: Transport;
  /** The manager's host and port, for error messages. */
  readonly address: string;
  readonly message: JoinMessage;
  /** Without it, the node cannot join an encrypted cluster. */
  readonly portProber?: PortProber | undefined;
}

/** Like `joinCluster`, over a TLS connection to the manager at `address`, which is a host and port. */
export function joinAt(
  context: PeerContext & Pick<MemberContext, 'wall'>,
  {
    address,
    rootCertificate,
    portProber,
  }: Pick<JoinOptions, 'address' | 'portProber'> & { readonly rootCertificate?: string | undefined },
  message: JoinMessage,
  signal: AbortSignal,
): Promise<Joined> {
  const { clock, wall } = context;
  const transport = joinTransport({
    ...commonPeerOptions(context),
    address,
    rootCertificate,
    network: (roots) => tlsNetwork(tlsCredentialsOf({ identity: () => undefined, roots: () => roots }), clock),
    authorize: rootAuthorizer(undefined, wall),
  });
  return joinCluster({ clock, transport, address, message, portProber }, signal);
}

/**
 * Requests admission to a swarm from a manager. The token is sent only after the cluster's root CA has matched the
 * fingerprint in it. Errors use Swarm's wording. Nothing is written locally.
 */
export async function joinCluster(options: JoinOptions, signal: AbortSignal): Promise<Joined> {
  const { message, portProber } = options;
  let response = await requestAdmission(options, signal);
  if (response.kind === 'joinRejected' && response.portProbe !== undefined && portProber !== undefined) {
    const probedMtu = await probeManager(portProber, response.portProbe).catch((cause: unknown) => {
      throw nodeError('join-encryption-failed', { reason: messageOf(cause), cause });
    });
    response = await requestAdmission({ ...options, message: { ...message, probedMtu } }, signal);
  }
  if (response.kind === 'joined') return response;
  throw response.kind === 'joinRejected' ? rejectionError(response) : unexpectedResponseError(response);
}

/** Tests the WireGuard ports to and from the manager, and returns the path MTU in bytes. */
async function probeManager(
  prober: PortProber,
  { id, dataPathPort, address }: NonNullable<Rejection['portProbe']>,
): Promise<number> {
  await prober.requireWireGuard(dataPathPort);
  const peers = [{ name: JOIN_PROBE_NAMES.manager, address }];
  const [result] = await prober.probe({
    id,
    dataPathPort,
    transport: 'wireguard',
    self: JOIN_PROBE_NAMES.newNode,
    peers,
  });
  if (result?.isAcknowledged && result.blockedPorts.length === 0) return result.mtu;
  const direction = result?.blockedPorts.length === 0 ? `from this node to ${address}` : `from ${address} to this node`;
  const ports = tunnelPorts(dataPathPort).map((port) => `${port}/udp`);
  throw new Error(
    `packets ${direction} do not arrive; open ${ports.join(', ')} between all nodes in the firewalls and security groups`,
  );
}

async function requestAdmission(options: JoinOptions, signal: AbortSignal): Promise<ManagerMessage> {
  const { message, clock } = options;
  const { digest } = parseJoinToken(message.token);
  const connection = await connect(options, signal);
  const client = new JoinClient(connection, clock, signal);
  try {
    const trust = await client.request({ kind: 'trustRequest', version: 1 });
    if (trust.kind !== 'trust') throw unexpectedResponseError(trust);
    if (!isRootOfToken(message.token, trust.rootCertificate))
      throw nodeError('join-ca-mismatch', { digest: Buffer.from(digest).toString('hex') });
    return await client.request(message);
  } finally {
    connection.close('the join request has finished');
  }
}

async function connect({ transport, address }: JoinOptions, signal: AbortSignal): Promise<AgentConnection> {
  try {
    return await transport.connect(signal);
  } catch (cause) {
    // This error already includes the address.
    if (cause instanceof RucheError && cause.code === 'connection-refused') throw cause;
    throw nodeError('join-unreachable', { address, reason: messageOf(cause), cause });
  }
}

function rejectionError({ reason, text }: Rejection): RucheError {
  if (reason === 'token') return managerError('join-token-invalid');
  if (reason === 'ca') return nodeError('join-ca-unavailable', { reason: text });
  return rpcError('join-rejected', { reason: text });
}

/** Converts an unexpected response, for example from a manager that is not the leader or has too many agents. */
function unexpectedResponseError(response: ManagerMessage): RucheError {
  const reason = response.kind === 'sessionEnded' ? response.reason : `unexpected response ${response.kind}`;
  return rpcError('join-rejected', { reason });
}

/** Sends requests on a connection one at a time and waits for each response. */
class JoinClient {
  readonly #connection: AgentConnection;
  readonly #clock: Clock;
  readonly #signal: AbortSignal;
  #pendingResponse: PromiseWithResolvers<ManagerMessage> | undefined;
  #closeReason: string | undefined;

  constructor(connection: AgentConnection, clock: Clock, signal: AbortSignal) {
    this.#connection = connection;
    this.#clock = clock;
    this.#signal = signal;
    connection.onMessage((message) => this.#pendingResponse?.resolve(message));
    connection.onClose((reason) => {
      this.#closeReason = reason;
      this.#pendingResponse?.reject(rpcError('join-rejected', { reason }));
    });
  }

  async request(message: AgentMessage): Promise<ManagerMessage> {
    this.#signal.throwIfAborted();
    if (this.#closeReason !== undefined) throw rpcError('join-rejected', { reason: this.#closeReason });
    const limit = { timeoutMs: RESPONSE_TIMEOUT_MS, what: 'joining the swarm', signal: this.#signal };
    return withTimeout(this.#clock, limit, () => {
      const response = Promise.withResolvers<ManagerMessage>();
      this.#pendingResponse = response;
      this.#connection.send(message);
      return response.promise;
    });
  }
}

/**
 * Reports whether `token` is a join token for one of these root certificates (PEM). The secret is not checked, because
 * a rejoining node authenticates with its certificate.
 */
export function isTokenOf(token: string, roots: readonly string[]): boolean {
  try {
    return roots.some((root) => isRootOfToken(token, root));
  } catch (error) {
    if (error instanceof RucheError) return false;
    throw error;
  }
}

/** Identifies this swarm's manager at an address by its certificate, or rejects with `join-unreachable`. */
export async function identifyManager(
  target: string,
  identity: NodeIdentity,
  { clock, wall }: Pick<MemberContext, 'clock' | 'wall'>,
  signal: AbortSignal,
): Promise<RemoteManager> {
  const address = parseRemoteAddress(target);
  try {
    const network = tlsNetwork(tlsCredentialsOf({ identity: () => undefined, roots: () => identity.roots() }), clock);
    const { link, remote } = await network.dial(address, signal);
    link.listen({ data: () => undefined, closed: () => undefined });
    link.destroy();
    const { certificate } = remote;
    if (certificate === undefined) throw rpcError('certificate-rejected', { problem: 'it is not a node certificate' });
    const result = rootAuthorizer(identity.certificateInfo.clusterId, wall)(certificate);
    if (result instanceof RucheError) throw result;
    return { nodeId: certificate.nodeId, address };
  } catch (cause) {
    throw nodeError('join-unreachable', { address, reason: messageOf(cause), cause });
  }
}

/** Calls `attempt` with each manager address in turn until one is reachable. Rejects with the error of the last attempt. */
export async function withFirstReachable<T>(
  addresses: readonly string[],
  attempt: (address: string) => Promise<T>,
): Promise<T> {
  const [address = '', ...others] = addresses;
  try {
    return await attempt(address);
  } catch (error) {
    const isUnreachable =
      error instanceof RucheError && ['connection-refused', 'join-unreachable'].includes(error.code);
    if (!isUnreachable || others.length === 0) throw error;
    return await withFirstReachable(others, attempt);
  }
}
