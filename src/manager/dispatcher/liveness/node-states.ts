import type { Instant } from '../../../base/index.ts';
import { equalCanonical, type Node, type NodeId } from '../../../model/index.ts';
import type { Session } from '../sessions/session.ts';

/** Swarm's words. */
export const LEADERSHIP_CHANGED = 'Node moved to "unknown" state due to leadership change in cluster';
export const HEARTBEAT_FAILURE = 'heartbeat failure';
export const UNKNOWN_HEARTBEAT_FAILURE = 'heartbeat failure for node in "unknown" state';
const SEEKS_MANAGER = 'node is currently trying to find new manager';
const STOPPED = 'the daemon of this node was stopped: its tasks run on, and it is awaited back';

/** How a node that had its session here came to be without. */
type Absence = 'unknown' | 'disconnected' | 'stopped' | Lost;

/** How many nodes were missed at the time, the lost one included. */
export interface Lost {
  readonly together: number;
}

/**
 * How nodes should stand in the store as far as this manager answers for them: as their session shows them, or as it is with those whose
 * session is over. Of the latter it answers only as long as nobody else has a session with them.
 */
export class NodeStates {
  readonly #self: NodeId;
  readonly #storeNow: () => Instant;
  readonly #absences = new Map<NodeId, Absence>();

  constructor(self: NodeId, storeNow: () => Instant) {
    this.#self = self;
    this.#storeNow = storeNow;
  }

  note(nodeId: NodeId, absence: Absence): void {
    this.#absences.set(nodeId, absence);
  }

  forget(nodeId: NodeId): void {
    this.#absences.delete(nodeId);
  }

  clear(): void {
    this.#absences.clear();
  }

  /**
   * Whether another machine is this node and has its session with another manager; one that holds both connections tells them apart by itself.
   * A machine that was restarted is let in there, and everywhere once its silence was noticed.
   */
  hasTwin({ Internal: { Holder, BootID } }: Node, bootId: string): boolean {
    return Holder !== undefined && Holder !== this.#self && BootID !== undefined && BootID !== bootId;
  }

  /** The node as it should stand; `undefined` when it does, or is another manager's to write. */
  wanted(node: Node, session: Session | undefined): Node | undefined {
    if (session !== undefined) return withSession(node, session, this.#self);
    if (node.Internal.Holder !== this.#self) return undefined;
    const absence = this.#absences.get(node.ID);
    if (absence === undefined) return undefined;
    if (absence === 'unknown') return absent(node, 'unknown', LEADERSHIP_CHANGED);
    if (absence === 'disconnected') return absent(node, 'disconnected', SEEKS_MANAGER);
    if (absence === 'stopped') return absent(node, 'disconnected', STOPPED);
    return down(node, HEARTBEAT_FAILURE, { By: this.#self, With: absence.together }, this.#storeNow());
  }
}

function withSession(node: Node, session: Session, Holder: NodeId): Node | undefined {
  const Addr = session.address ?? node.Status.Addr;
  const { DownSince: _over, Lost: _found, ...internal } = node.Internal;
  const wanted: Node = {
    ...node,
    Description: session.description,
    Status: { State: 'ready', ...(Addr === undefined ? {} : { Addr }) },
    Internal: { ...internal, SessionID: session.id, BootID: session.bootId, Holder },
  };
  return equalCanonical(wanted, node) ? undefined : wanted;
}

/** The node without a session, and without a manager that answers for it. */
export function absent(node: Node, State: Node['Status']['State'], Message: string): Node {
  const { SessionID: _ended, Holder: _released, ...Internal } = node.Internal;
  return { ...node, Status: { ...node.Status, State, Message }, Internal };
}

/** The same for good, as far as anybody knows. */
export function down(node: Node, message: string, Lost: Node['Internal']['Lost'] & {}, DownSince: Instant): Node {
  const gone = absent(node, 'down', message);
  return { ...gone, Internal: { ...gone.Internal, DownSince, Lost } };
}
