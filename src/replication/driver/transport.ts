import { type Cancel, RucheError } from '../../base/index.ts';
import type { NodeId } from '../../model/index.ts';
import type { MemberId } from '../../raft/index.ts';
import { type Peers, raftMessages, raftSnapshot, type Stream } from '../../rpc/index.ts';

/** `control` carries latency-sensitive messages, and `bulk` carries snapshot chunks. */
export type MemberChannel = 'control' | 'bulk';

export interface MemberListener {
  /** The transport authenticates `from`. */
  received(from: MemberId, message: Uint8Array): void;
  /** The connection to a member closed, so in-flight messages may be lost. */
  disconnected(id: MemberId): void;
}

/** The network between members. Messages may be lost, delayed or duplicated. Sending drops rather than blocks. */
export interface MemberTransport {
  send(to: MemberId, channel: MemberChannel, message: Uint8Array): void;
  /** Connects ahead of the first message. Transports without connections omit this method. */
  preconnect?(to: MemberId): void;
  /** Sets the single listener, until canceled. */
  listen(listener: MemberListener): Cancel;
}

/** Limit on messages buffered per member and channel while connecting, so that vote requests are not lost. */
const MAX_BUFFERED_MESSAGES = 64;

const methods = { control: raftMessages, bulk: raftSnapshot };

interface Outbound {
  /** Undefined until the stream is open. */
  stream?: Stream<Uint8Array, undefined>;
  readonly buffered: Uint8Array[];
}

/**
 * Implements the transport over the peer connections between nodes. A member's ID is its node ID. Messages are dropped
 * if the connection fails or the buffer is full.
 *
 * @param onForbidden Called with a member that does not recognize this node as a manager.
 */
export function peerTransport(peers: Peers, onForbidden: (by: NodeId) => void = () => undefined): MemberTransport {
  const outbounds = new Map<string, Outbound>();
  let listener: MemberListener | undefined;
  for (const method of Object.values(methods))
    peers.handleStream(method, async (stream, _request, { from }) => {
      for await (const message of stream) if (from.nodeId !== undefined) listener?.received(from.nodeId, message);
    });

  const open = async (to: MemberId, channel: MemberChannel, outbound: Outbound): Promise<void> => {
    try {
      const stream = await peers.open(to as NodeId, methods[channel], undefined);
      outbound.stream = stream;
      for (const message of outbound.buffered.splice(0)) stream.trySend(message);
      const closeReason = await stream.closed;
      if (closeReason?.code === 'method-forbidden') onForbidden(to as NodeId);
      if (channel === 'control') listener?.disconnected(to);
    } catch (error) {
      // The peer is unreachable. The next message reconnects, subject to the connection's own backoff.
      if (!(error instanceof RucheError)) throw error;
    } finally {
      outbounds.delete(`${channel} ${to}`);
    }
  };

  return {
    send: (to, channel, message) => {
      const key = `${channel} ${to}`;
      const existing = outbounds.get(key);
      if (existing?.stream !== undefined) existing.stream.trySend(message);
      else if (existing === undefined) {
        const outbound = { buffered: [message] };
        outbounds.set(key, outbound);
        void open(to, channel, outbound);
      } else if (existing.buffered.length < MAX_BUFFERED_MESSAGES) existing.buffered.push(message);
    },
    preconnect: (to) => peers.preconnect(to as NodeId),
    listen: (newListener): Cancel => {
      listener = newListener;
      return () => {
        if (listener === newListener) listener = undefined;
      };
    },
  };
}
