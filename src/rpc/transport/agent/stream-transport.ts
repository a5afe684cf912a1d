import type { Clock, Random, RucheError } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';
import { rpcError } from '../../errors.ts';
import { agentJoin, agentOutput, agentSession, agentSessionWith } from '../../protocol/agent-methods.ts';
import type { AgentMessage, ManagerMessage } from '../../protocol/messages.ts';
import type { RecordDecoder } from '../../protocol/record-codec.ts';
import type { Authorizer, Network } from '../peers/network.ts';
import { Peers, type PeersOptions } from '../peers/peers.ts';
import { waitFor } from '../peers/wait-for.ts';
import type { CallContext } from '../streams/calls.ts';
import { StreamConnection } from './stream-connection.ts';
import type { AgentConnection, ManagerConnection, Transport } from './transport.ts';

/** The timeout for fetching the manager's root certificate, in milliseconds. */
const RESPONSE_TIMEOUT_MS = 10_000;

/** The agent's own deadline for connecting is shorter than this, even while the managers are behind. */
const MAX_CONNECT_MS = 60_000;

export interface AgentTransportOptions {
  readonly peers: Peers;
  readonly clock: Clock;
  readonly random: Random;
  /** Selects the manager for each connection from those that the last session listed. */
  readonly manager: (suggested?: NodeId) => NodeId | undefined;
  /** Set if several agents run in one process. See `sharedRecordDecoder`. */
  readonly recordDecoder?: RecordDecoder;
}

/** Creates the transport that a node's agent uses to open sessions with managers. */
export function agentTransport({ peers, clock, random, manager, recordDecoder }: AgentTransportOptions): Transport {
  const method = recordDecoder === undefined ? agentSession : agentSessionWith(recordDecoder);
  return {
    connect: async (signal, suggested) => {
      const target = manager(suggested);
      if (target === undefined) throw rpcError('peer-unreachable', { reason: 'no manager is known to this node' });
      // The pings on a connection that the session has left behind would cost its manager as much as heartbeats.
      peers.closeWhenIdle(target);
      const link = Buffer.from(random.bytes(8)).toString('hex');
      const stream = await peers.open(target, method, { link }, { signal, timeoutMs: MAX_CONNECT_MS });
      const output = {
        accepts: ({ kind }: AgentMessage) => kind === 'logs' || kind === 'logsEnded',
        open: () => peers.open(target, agentOutput, { link }),
      };
      return new StreamConnection<AgentMessage, ManagerMessage>({ stream, clock, output });
    },
  };
}

export interface JoinTransportOptions extends Omit<PeersOptions, 'network' | 'addressOf' | 'nodeId'> {
  /** Host and port of the manager. */
  readonly address: string;
  /** The cluster's root certificate, if the caller already has it. This saves a connection. */
  readonly rootCertificate?: string | undefined;
  /** Creates a network with no client certificate that trusts these PEM roots. `authorize` must use only them. */
  readonly network: (rootCertificates: readonly string[]) => Network;
}

/**
 * Creates the transport that a host uses to join through the manager at an address.
 *
 * It first fetches the cluster's root certificate on a separate connection. On the connection that `connect` returns,
 * the manager is verified against that root, and a `trust` message with a different root closes the connection. The
 * caller can safely send the join token once it has compared the root with the fingerprint in the token.
 */
export function joinTransport(options: JoinTransportOptions): Transport {
  return {
    connect: async (signal) => {
      const root = options.rootCertificate ?? (await fetchRootCertificate(options, signal));
      const check = (message: ManagerMessage): string | undefined =>
        message.kind === 'trust' && message.rootCertificate !== root
          ? 'the manager sent two different root certificates'
          : undefined;
      return await connectWithTrust(options, { roots: [root], authorize: options.authorize, check }, signal);
    },
  };
}

interface TrustConfig {
  readonly roots: readonly string[];
  readonly authorize: Authorizer;
  readonly check?: (message: ManagerMessage) => string | undefined;
}

async function fetchRootCertificate(options: JoinTransportOptions, signal: AbortSignal): Promise<string> {
  const connection = await connectWithTrust(options, { roots: [], authorize: () => 'manager' }, signal);
  try {
    const response = new Promise<string>((resolve, reject) => {
      connection.onMessage((message) => {
        if (message.kind === 'trust') resolve(message.rootCertificate);
      });
      connection.onClose((reason) => reject(rpcError('join-rejected', { reason })));
    });
    connection.send({ kind: 'trustRequest', version: 1 });
    const { clock } = options;
    return await waitFor(response, {
      clock,
      timeoutMs: RESPONSE_TIMEOUT_MS,
      signal,
      what: 'fetching the root certificate',
    });
  } finally {
    connection.close('the root certificate request is finished');
  }
}

async function connectWithTrust(
  options: JoinTransportOptions,
  { roots, authorize, check }: TrustConfig,
  signal: AbortSignal,
): Promise<AgentConnection> {
  const { address, network, clock } = options;
  const peers = new Peers({ ...options, network: network(roots), authorize, addressOf: () => undefined });
  try {
    const stream = await peers.open({ address }, agentJoin, undefined, { signal });
    void stream.closed.then(() => peers.close('the join request is finished'));
    return new StreamConnection<AgentMessage, ManagerMessage>({ stream, clock, ...(check && { check }) });
  } catch (error) {
    peers.close('the join request failed');
    throw error;
  }
}

/**
 * Passes the connections of agents and joining hosts to a manager.
 *
 * @param onMalformed Called when a session ends because the node sent a message that violates its schema.
 */
export function serveAgentStreams(
  peers: Peers,
  clock: Clock,
  accept: (connection: ManagerConnection, from: CallContext['from']) => void,
  onMalformed?: (error: RucheError, from: CallContext['from']) => void,
): void {
  const sessions = new Map<string, StreamConnection<ManagerMessage, AgentMessage>>();
  peers.handleStream(agentJoin, (stream, _request, { from }) => {
    accept(new StreamConnection<ManagerMessage, AgentMessage>({ stream, clock }), from);
  });
  peers.handleStream(agentSession, (stream, { link }, { from }) => {
    const key = `${from.nodeId} ${link}`;
    const connection = new StreamConnection<ManagerMessage, AgentMessage>({ stream, clock });
    sessions.set(key, connection);
    void stream.closed.then((cause) => {
      sessions.delete(key);
      if (cause?.code === 'message-malformed') onMalformed?.(cause, from);
    });
    accept(connection, from);
  });
  peers.handleStream(agentOutput, (stream, { link }, { from }) => {
    const connection = sessions.get(`${from.nodeId} ${link}`);
    if (connection === undefined) throw rpcError('stream-ended', { name: 'the session' });
    connection.addInput(stream);
  });
}
