import type { Instant } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';
import type { LoadReport } from '../../../rpc/index.ts';
import { needsSteadySession } from '../liveness/node-states.ts';
import type { DispatcherOptions } from '../options.ts';
import type { Session } from '../sessions/session.ts';
import type { SessionTable } from '../sessions/session-table.ts';

/** Another manager may have this many sessions fewer, or this share fewer if that is more. */
const TOLERATED_SESSIONS = 16;
const TOLERATED_SHARE = 0.25;
/** The share of the difference that moves after each report. */
const MOVED_SHARE = 0.005;
/** A node is moved at most once in this many milliseconds, because it may be unable to reach the other manager. */
const MOVE_INTERVAL_MS = 3_600_000;

export interface SessionBalancerOptions extends Pick<DispatcherOptions, 'view' | 'uptimeNow'> {
  readonly sessions: SessionTable;
  readonly move: (session: Session, manager: NodeId) => void;
}

/** Moves a few sessions at a time to a manager that has far fewer, such as one that has just returned. */
export class SessionBalancer {
  readonly #options: SessionBalancerOptions;
  readonly #movedAt = new Map<NodeId, Instant>();

  constructor(options: SessionBalancerOptions) {
    this.#options = options;
  }

  onReport(manager: NodeId, report: LoadReport): void {
    const { sessions, view, uptimeNow, move } = this.#options;
    const difference = sessions.size - report.sessions;
    const hasCapacity = report.isAccepting && report.delayMs === 0 && report.deferredNodes === 0;
    if (!hasCapacity || difference <= Math.max(TOLERATED_SESSIONS, TOLERATED_SHARE * sessions.size)) return;
    const now = uptimeNow();
    for (const [nodeId, at] of this.#movedAt) if (now - at > MOVE_INTERVAL_MS) this.#movedAt.delete(nodeId);
    let remaining = Math.ceil(MOVED_SHARE * difference);
    for (const session of sessions.values()) {
      const { nodeId, isRegistered, logs } = session;
      if (!isRegistered || logs.isStreaming || this.#movedAt.has(nodeId) || needsSteadySession(view, nodeId)) continue;
      this.#movedAt.set(nodeId, now);
      move(session, manager);
      if (--remaining === 0) return;
    }
  }
}
