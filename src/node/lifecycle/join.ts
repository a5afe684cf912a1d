import { type Clock, messageOf, RucheError, withTimeout } from '../../base/index.ts';
import { isRootOfToken, parseJoinToken } from '../../ca/index.ts';
import { managerError } from '../../manager/index.ts';
import {
  type AgentConnection,
  type AgentMessage,
  type ManagerMessage,
  type RemoteManager,
  rpcError,
  type Transport,
  tlsNetwork,
} from '../../rpc/index.ts';
import { remoteAddress } from '../address.ts';
import type { MemberContext } from '../context.ts';
import { nodeError } from '../errors.ts';
import type { NodeIdentity } from '../identity/node-identity.ts';
import { judgeByRoot } from '../identity/peer-authorization.ts';
import { meansOf } from '../identity/peers.ts';

/** What a manager may take for one answer, ms: it writes the node to its disk before it lets it in. */
const ANSWER_TIMEOUT_MS = 10_000;

export type JoinMessage = Extract<AgentMessage, { kind: 'join' }>;
export type Joined = Extract<ManagerMessage, { kind: 'joined' }>;

export interface JoinOptions {
  readonly clock: Clock;
  /** From `joinTransport`: whoever answers has proved to come from the root that it names. */
  readonly transport: Transport;
  /** Host and port that `transport` leads to, for people. */
  readonly address: string;
  readonly message: JoinMessage;
}

/**
 * Asks a manager to make this machine a node. The token goes to nobody but the cluster whose fingerprint it carries. Refuses with Swarm's
 * texts; leaves nothing behind here.
 */
export async function joinCluster(options: JoinOptions, signal: AbortSignal): Promise<Joined> {
  const { message, clock } = options;
  const { digest } = parseJoinToken(message.token);
  const connection = await connect(options, signal);
  const talk = new Talk(connection, clock, signal);
  try {
    const trust = await talk.ask({ kind: 'askTrust', version: 1 });
    if (trust.kind !== 'trust') throw unexpected(trust);
    if (!isRootOfToken(message.token, trust.rootCertificate))
      throw nodeError('join-other-cluster', { digest: Buffer.from(digest).toString('hex') });
    const answer = await talk.ask(message);
    if (answer.kind === 'joined') return answer;
    throw answer.kind === 'joinRefused' ? refusalOf(answer) : unexpected(answer);
  } finally {
    connection.close('joining is over');
  }
}

async function connect({ transport, address }: JoinOptions, signal: AbortSignal): Promise<AgentConnection> {
  try {
    return await transport.connect(signal);
  } catch (cause) {
    // This one names the address.
    if (cause instanceof RucheError && cause.code === 'connection-refused') throw cause;
    throw nodeError('join-unreachable', { address, reason: messageOf(cause), cause });
  }
}

function refusalOf({ why, text }: Extract<ManagerMessage, { kind: 'joinRefused' }>): RucheError {
  if (why === 'token') return managerError('join-token-wrong');
  return rpcError('join-refused', { reason: text });
}

/** Such as the word of a manager that does not lead, or has too many agents. */
function unexpected(answer: ManagerMessage): RucheError {
  const reason = answer.kind === 'sessionEnded' ? answer.reason : `it answered with ${answer.kind}`;
  return rpcError('join-refused', { reason });
}

/** Questions and answers, one after the other, on a connection. */
class Talk {
  readonly #connection: AgentConnection;
  readonly #clock: Clock;
  readonly #signal: AbortSignal;
  #answered: PromiseWithResolvers<ManagerMessage> | undefined;
  #closed: string | undefined;

  constructor(connection: AgentConnection, clock: Clock, signal: AbortSignal) {
    this.#connection = connection;
    this.#clock = clock;
    this.#signal = signal;
    connection.onMessage((message) => this.#answered?.resolve(message));
    connection.onClose((reason) => {
      this.#closed = reason;
      this.#answered?.reject(rpcError('join-refused', { reason }));
    });
  }

  async ask(question: AgentMessage): Promise<ManagerMessage> {
    this.#signal.throwIfAborted();
    if (this.#closed !== undefined) throw rpcError('join-refused', { reason: this.#closed });
    const limit = { timeoutMs: ANSWER_TIMEOUT_MS, what: 'joining the swarm', signal: this.#signal };
    return withTimeout(this.#clock, limit, () => {
      const response = Promise.withResolvers<ManagerMessage>();
      this.#answered = response;
      this.#connection.send(question);
      return response.promise;
    });
  }
}

/** Whether a text is a join token that names one of these roots (PEM). Its secret is not looked at: a node returns by its certificate. */
export function isTokenOf(token: string, roots: readonly string[]): boolean {
  try {
    return roots.some((root) => isRootOfToken(token, root));
  } catch (error) {
    if (error instanceof RucheError) return false;
    throw error;
  }
}

/** Which manager of this node's swarm is at an address, by the certificate that it shows. Rejects with `join-unreachable` where none is. */
export async function managerAt(
  given: string,
  identity: NodeIdentity,
  { clock, wall }: Pick<MemberContext, 'clock' | 'wall'>,
  signal: AbortSignal,
): Promise<RemoteManager> {
  const address = remoteAddress(given);
  try {
    const network = tlsNetwork(meansOf({ identity: () => undefined, roots: () => identity.roots() }), clock);
    const { link, remote } = await network.dial(address, signal);
    link.listen({ data: () => undefined, closed: () => undefined });
    link.destroy();
    const { certificate } = remote;
    if (certificate === undefined) throw rpcError('certificate-refused', { problem: 'it is that of no node' });
    const judged = judgeByRoot(identity.facts.clusterId, wall)(certificate);
    if (judged instanceof RucheError) throw judged;
    return { nodeId: certificate.nodeId, address };
  } catch (cause) {
    throw nodeError('join-unreachable', { address, reason: messageOf(cause), cause });
  }
}
