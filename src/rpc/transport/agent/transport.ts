import type { NodeId } from '../../../model/index.ts';
import type { AgentMessage, ManagerMessage } from '../../protocol/messages.ts';
import type { CloseListener } from '../link.ts';

/**
 * One side of an open connection. Messages arrive exactly once and in order, or the connection closes. Task logs are
 * ordered among themselves, but later messages of other kinds may overtake them.
 */
export interface Connection<Send, Receive> {
  send(message: Send): void;
  /**
   * Returns a promise while messages are waiting to be sent. It resolves when they are sent or discarded. Transports
   * that never queue omit this method.
   */
  backlog?(): Promise<void> | undefined;
  /** Returns the bytes received so far, including an incomplete message. Absent if messages arrive in one step. */
  receivedBytes?(): number;
  /** Announces the heartbeat period, so that the transport does not send its own pings between heartbeats. */
  expectMessageEvery?(intervalMs: number): void;
  /** Sets the listener and delivers earlier messages. Call it once, in the turn that created the connection. */
  onMessage(listener: (message: Receive) => void): void;
  onClose(listener: CloseListener): void;
  close(reason: string): void;
}

export type AgentConnection = Connection<AgentMessage, ManagerMessage>;
export type ManagerConnection = Connection<ManagerMessage, AgentMessage>;

/** Connects an agent to a manager. `connect` rejects with a retryable `RucheError` if no manager is reachable. */
export interface Transport {
  /** @param suggested The manager that the last one referred this agent to. */
  connect(signal: AbortSignal, suggested?: NodeId): Promise<AgentConnection>;
}
