import type { AgentMessage, ManagerMessage } from '../../protocol/messages.ts';

/**
 * One side of an open connection. Messages arrive in order, once, or the connection is closed. Output of tasks is in order too, but may
 * be behind what was sent after it.
 */
export interface Connection<Send, Receive> {
  send(message: Send): void;
  /** While some of what was sent has not left yet: resolves when it has, or never will. Absent where nothing ever waits. */
  backlog?(): Promise<void> | undefined;
  /** Counts what has come, also of a message that is not whole yet. Absent where messages come at once. */
  arrivedBytes?(): number;
  /** Set once, before the first turn ends; messages that came earlier are delivered then. */
  onMessage(listener: (message: Receive) => void): void;
  onClose(listener: (reason: string) => void): void;
  close(reason: string): void;
}

export type AgentConnection = Connection<AgentMessage, ManagerMessage>;
export type ManagerConnection = Connection<ManagerMessage, AgentMessage>;

/** How an agent reaches a manager. Rejects with a retryable `RucheError` when none answers. */
export interface Transport {
  connect(signal: AbortSignal): Promise<AgentConnection>;
}
