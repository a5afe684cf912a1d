import type { ContainerEvent } from '../../../src/engine/index.ts';
import type { TaskId } from '../../../src/model/index.ts';
import type { Commit, View } from '../../../src/store/index.ts';
import type { Host } from './host.ts';

/** Who watches a run: told of everything as it happens, before anybody in the world can react to it. */
export interface Observer {
  /** A log entry was applied on the manager that serves. */
  committed?(commit: Commit, view: View): void;
  /** Something truly happened to a container, whatever its agent hears of it. */
  container?(host: Host, event: ContainerEvent): void;
  /** An agent stops the container of a task. */
  stopping?(host: Host, taskId: TaskId): void;
  /** A manager begins to serve; `before` is the last state that the one before it had, if there was one. */
  served?(before: View | undefined, view: View): void;
  /** A manager leads in this term, and has applied all that was committed before. */
  led?(host: Host, term: number): void;
  /** Every second of virtual time; without view while no manager serves. */
  looked?(view: View | undefined): void;
}
