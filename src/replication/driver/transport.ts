import type { Cancel } from '../../base/index.ts';
import type { MemberId } from '../../raft/index.ts';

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
