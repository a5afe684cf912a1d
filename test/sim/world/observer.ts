import type { ContainerEvent } from '../../../src/engine/index.ts';
import type { TaskId } from '../../../src/model/index.ts';
import type { Commit, View } from '../../../src/store/index.ts';
import type { Fault } from '../plan/fault.ts';
import type { Host } from './host.ts';

/** Observes a run. Callbacks are invoked as each event happens, before any simulated component can react to it. */
export interface Observer {
  /** Called when the leader applies a Raft log entry. */
  onCommit?(commit: Commit, view: View): void;
  /** Called for every container event, whether or not the agent receives it. */
  onContainerEvent?(host: Host, event: ContainerEvent): void;
  /** Called when an agent stops a task's container. */
  onTaskStopping?(host: Host, taskId: TaskId): void;
  /** Called immediately before a fault is injected into a host. */
  onFault?(host: Host, fault: Fault): void;
  /** Called when `swarm leave` has finished on a host. */
  onLeft?(host: Host): void;
  /** Called when a manager starts serving as the leader. `before` is the last state of the previous leader, if any. */
  onLeaderServing?(before: View | undefined, view: View): void;
  /** Called when a manager leads in this term and has applied all previously committed entries. */
  onElected?(host: Host, term: number): void;
  /** Called once per second of virtual time. `view` is undefined while there is no leader. */
  onTick?(view: View | undefined): void;
}
