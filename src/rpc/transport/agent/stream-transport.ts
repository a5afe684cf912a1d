import type { Clock, Random } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';
import { rpcError } from '../../errors.ts';
import { agentJoin, agentOutput, agentSession } from '../../protocol/agent-methods.ts';
import type { AgentMessage, ManagerMessage } from '../../protocol/messages.ts';
import type { Judge, Network } from '../peers/network.ts';
import { Peers, type PeersOptions } from '../peers/peers.ts';
import { until } from '../peers/until.ts';
import type { CallContext } from '../streams/calls.ts';
import { StreamConnection } from './stream-connection.ts';
import type { AgentConnection, ManagerConnection, Transport } from './transport.ts';

/** What a manager may take to name the root that it trusts, ms. */
const ANSWER_TIMEOUT_MS = 10_000;

export interface AgentTransportOptions {
  readonly peers: Peers;
  readonly clock: Clock;
  readonly random: Random;
  /** Chosen for each connection, among those that the last session told of. */
  readonly manager: () => NodeId | undefined;
}

/** How the agent of a node reaches a manager for its session. */
export function agentTransport({ peers, clock, random, manager }: AgentTransportOptions): Transport {
  return {
    connect: async (signal) => {
      const target = manager();
      if (target === undefined) throw rpcError('peer-unreachable', { reason: 'this node knows of no manager' });
      const link = Buffer.from(random.bytes(8)).toString('hex');
      const stream = await peers.open(target, agentSession, { link }, { signal });
      const output = {
        takes: ({ kind }: AgentMessage) => kind === 'logs' || kind === 'logsEnded',
        open: () => peers.open(target, agentOutput, { link }),
      };
      return new StreamConnection<AgentMessage, ManagerMessage>({ stream, clock, output });
    },
  };
}

export interface JoinTransportOptions extends Omit<PeersOptions, 'network' | 'addressOf' | 'nodeId'> {
  /** Host and port of the manager. */
  readonly address: string;
  /** The network for a machine without a certificate that trusts these roots (PEM). What it finds, `judge` is to judge by the root. */
  readonly network: (rootCertificates: readonly string[]) => Network;
}

/**
 * How a machine that is no node yet reaches the manager at an address. It asks for the cluster's root first, on a connection of its own;
 * on the one that `connect` gives, the manager has proved to come from that root, and a `trust` message that names another closes it.
 * Whoever compares the root with the fingerprint in the token can then tell the token.
 */
export function joinTransport(options: JoinTransportOptions): Transport {
  return {
    connect: async (signal) => {
      const root = await askRoot(options, signal);
      const check = (message: ManagerMessage): string | undefined =>
        message.kind === 'trust' && message.rootCertificate !== root ? 'the manager names two roots' : undefined;
      return await connectAs(options, { roots: [root], judge: options.judge, check }, signal);
    },
  };
}

interface Belief {
  readonly roots: readonly string[];
  readonly judge: Judge;
  readonly check?: (message: ManagerMessage) => string | undefined;
}

async function askRoot(options: JoinTransportOptions, signal: AbortSignal): Promise<string> {
  const connection = await connectAs(options, { roots: [], judge: () => 'manager' }, signal);
  try {
    const answered = new Promise<string>((resolve, reject) => {
      connection.onMessage((message) => {
        if (message.kind === 'trust') resolve(message.rootCertificate);
      });
      connection.onClose((reason) => reject(rpcError('join-refused', { reason })));
    });
    connection.send({ kind: 'askTrust', version: 1 });
    const { clock } = options;
    return await until(answered, {
      clock,
      timeoutMs: ANSWER_TIMEOUT_MS,
      signal,
      what: 'asking for the root certificate',
    });
  } finally {
    connection.close('the question is answered');
  }
}

async function connectAs(
  options: JoinTransportOptions,
  { roots, judge, check }: Belief,
  signal: AbortSignal,
): Promise<AgentConnection> {
  const { address, network, clock } = options;
  const peers = new Peers({ ...options, network: network(roots), judge, addressOf: () => undefined });
  try {
    const stream = await peers.open({ address }, agentJoin, undefined, { signal });
    stream.closed.then(() => peers.close('joining is over'));
    return new StreamConnection<AgentMessage, ManagerMessage>({ stream, clock, ...(check && { check }) });
  } catch (error) {
    peers.close('joining has failed');
    throw error;
  }
}

/** Hands agents' connections to a manager, and those of machines that want to join. */
export function serveAgentStreams(
  peers: Peers,
  clock: Clock,
  accept: (connection: ManagerConnection, from: CallContext['from']) => void,
): void {
  const sessions = new Map<string, StreamConnection<ManagerMessage, AgentMessage>>();
  peers.accept(agentJoin, (stream, _request, { from }) => {
    accept(new StreamConnection<ManagerMessage, AgentMessage>({ stream, clock }), from);
  });
  peers.accept(agentSession, (stream, { link }, { from }) => {
    const key = `${from.nodeId} ${link}`;
    const connection = new StreamConnection<ManagerMessage, AgentMessage>({ stream, clock });
    sessions.set(key, connection);
    stream.closed.then(() => sessions.delete(key));
    accept(connection, from);
  });
  peers.accept(agentOutput, (stream, { link }, { from }) => {
    const connection = sessions.get(`${from.nodeId} ${link}`);
    if (connection === undefined) throw rpcError('stream-ended', { name: 'the session' });
    connection.join(stream);
  });
}
