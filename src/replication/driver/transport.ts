import { type Cancel, RucheError } from '../../base/index.ts';
import type { NodeId } from '../../model/index.ts';
import type { MemberId } from '../../raft/index.ts';
import { type Peers, raftMessages, raftSnapshot, type Stream } from '../../rpc/index.ts';

/** `control` for what must not wait, `bulk` for pieces of snapshots. */
export type MemberLane = 'control' | 'bulk';

export interface MemberListener {
  /** `from` is who sent it: the transport makes sure of that. */
  received(from: MemberId, message: Uint8Array): void;
  /** The connection to a member closed: what was on its way may be lost. */
  disconnected(id: MemberId): void;
}

/** How members reach each other. Messages may be lost, late and doubled; what can't be sent now is lost. Nobody waits for anything. */
export interface MemberTransport {
  send(to: MemberId, lane: MemberLane, message: Uint8Array): void;
  /** One listener at a time, until cancelled. */
  listen(listener: MemberListener): Cancel;
}

/** Messages that wait for a connection to be made, for each member and lane: a question for votes must not be lost for want of one. */
const MAX_EARLY = 64;

const methods = { control: raftMessages, bulk: raftSnapshot };

interface Way {
  /** Absent until it is open. */
  stream?: Stream<Uint8Array, undefined>;
  readonly early: Uint8Array[];
}

/**
 * How members reach each other over the connections between nodes; a member's id is that of its node. What finds no connection in time, or
 * no room, is lost. `onForbidden` is told of members for whom this node is no manager.
 */
export function peerTransport(peers: Peers, onForbidden: (by: NodeId) => void = () => undefined): MemberTransport {
  const ways = new Map<string, Way>();
  let listener: MemberListener | undefined;
  for (const method of Object.values(methods))
    peers.accept(method, async (stream, _request, { from }) => {
      for await (const message of stream) if (from.nodeId !== undefined) listener?.received(from.nodeId, message);
    });

  const open = async (to: MemberId, lane: MemberLane, way: Way): Promise<void> => {
    try {
      const stream = await peers.open(to as NodeId, methods[lane], undefined);
      way.stream = stream;
      for (const message of way.early.splice(0)) stream.trySend(message);
      const why = await stream.closed;
      if (why?.code === 'method-forbidden') onForbidden(to as NodeId);
      if (lane === 'control') listener?.disconnected(to);
    } catch (error) {
      // It is not there: the next message tries again, after a pause of the connections' own.
      if (!(error instanceof RucheError)) throw error;
    } finally {
      ways.delete(`${lane} ${to}`);
    }
  };

  return {
    send: (to, lane, message) => {
      const key = `${lane} ${to}`;
      const known = ways.get(key);
      if (known?.stream !== undefined) known.stream.trySend(message);
      else if (known === undefined) {
        const way = { early: [message] };
        ways.set(key, way);
        open(to, lane, way);
      } else if (known.early.length < MAX_EARLY) known.early.push(message);
    },
    listen: (heard): Cancel => {
      listener = heard;
      return () => {
        if (listener === heard) listener = undefined;
      };
    },
  };
}
