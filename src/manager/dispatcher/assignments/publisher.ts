import {
  blocksIpv6Clients,
  blocksMetadata,
  compareStates,
  type NetworkId,
  type Node,
  type NodeId,
  type Service,
  type TaskId,
} from '../../../model/index.ts';
import type { Changed, View } from '../../../store/index.ts';
import { EndpointUpdates } from '../endpoints/updates.ts';
import type { DispatcherOptions } from '../options.ts';
import { isSameForAgent, type Session } from '../sessions/session.ts';
import type { SessionTable } from '../sessions/session-table.ts';
import { AssignmentSender } from './sender.ts';

export interface AssignmentPublisherOptions extends DispatcherOptions {
  readonly sessions: SessionTable;
  /** Called when a session's assignments cannot be sent. It must end the session. */
  readonly onFailed: (session: Session, reason: string) => void;
}

/** Maps store changes to the sessions that they affect, to update each agent's tasks, templates and records. */
export class AssignmentPublisher {
  readonly #view: View;
  readonly #sessions: SessionTable;
  readonly #sender: AssignmentSender;
  readonly #networks: EndpointUpdates;

  constructor(options: AssignmentPublisherOptions) {
    const { view, sessions } = options;
    this.#view = view;
    this.#sessions = sessions;
    this.#sender = new AssignmentSender({ ...options, recordsFor: (session) => this.#networks.recordsFor(session) });
    this.#networks = new EndpointUpdates(view, () => sessions.values(), this.#sender);
  }

  /** Rebuilds the derived state from the store. It is also called after a snapshot is restored. */
  start(): void {
    this.#networks.start();
  }

  stop(): void {
    this.#sender.clear();
    this.#networks.clear();
  }

  /** Sends the session its complete assignments. Incremental updates follow until `unsubscribe` is called. */
  subscribe(session: Session, node: Node): void {
    this.#networks.syncSubscriptions(session, node);
    this.#sender.sendComplete(session);
  }

  unsubscribe(session: Session): void {
    this.#sender.forget(session);
    this.#networks.forget(session);
  }

  /** Returns the sessions that receive the records of a network. */
  subscribers(network: NetworkId): Iterable<Session> {
    return this.#networks.subscribers(network);
  }

  /** Handles an agent's request for its complete assignments. */
  onFullSyncRequest(session: Session, requestId: number): void {
    this.#sender.onFullSyncRequest(session, requestId);
  }

  /** Marks the affected sessions as dirty. Nothing is sent until `flushSoon` is called. */
  onChange(changed: Changed): void {
    this.#networks.onChange(changed);
    if (changed.table === 'task') {
      const { id, before, after } = changed;
      if (before !== undefined && after !== undefined && isSameForAgent(before, after)) return;
      this.#markTask(before?.NodeID, id as TaskId);
      if (after?.NodeID !== before?.NodeID) this.#markTask(after?.NodeID, id as TaskId);
    } else if (changed.table === 'template' && changed.before !== undefined && changed.after !== undefined) {
      // This happens only when a service's labels or credentials change, and takes 1 ms for 10,000 sessions.
      for (const session of this.#sessions.values()) this.#sender.markTemplate(session, changed.id);
    } else if (changed.table === 'service' && changed.before !== undefined && changed.after !== undefined) {
      this.#markCheckedTasks(changed.before, changed.after);
      this.#markLimitedTasks(changed.before, changed.after);
    } else if (changed.table === 'cluster') {
      // The previews that exist at that moment lose their access to the metadata service.
      if (changed.before?.Internal.FeatureLevel !== changed.after?.Internal.FeatureLevel)
        for (const { ID, NodeID } of this.#view.list('task')) this.#markTask(NodeID, ID);
    } else if (changed.table === 'node' && changed.after !== undefined) {
      const { before, after } = changed;
      const session = this.#sessions.get(after.ID);
      if (session !== undefined && before?.Internal.Attachments !== after.Internal.Attachments)
        this.#networks.syncSubscriptions(session, after);
    }
  }

  flushSoon(): void {
    this.#sender.flushSoon();
  }

  /** Marks the tasks that have yet to become ready, if the change of their service can affect their release check. */
  #markCheckedTasks(before: Service, after: Service): void {
    const [earlier, later] = [before.Internal.ReleaseCheck, after.Internal.ReleaseCheck];
    if (earlier === undefined && later === undefined) return;
    if (earlier !== undefined && later !== undefined && before.Version.Index === after.Version.Index) return;
    for (const { ID, NodeID, Status } of this.#view.tasksOfService(after.ID))
      if (compareStates(Status.State, 'running') < 0) this.#markTask(NodeID, ID);
  }

  /** Marks all tasks of a service whose network gets other limits. */
  #markLimitedTasks(before: Service, after: Service): void {
    const isChanged = (blocks: typeof blocksIpv6Clients) =>
      blocks(this.#view, before.Spec) !== blocks(this.#view, after.Spec);
    if (before.Spec === after.Spec || ![blocksMetadata, blocksIpv6Clients].some(isChanged)) return;
    for (const { ID, NodeID } of this.#view.tasksOfService(after.ID)) this.#markTask(NodeID, ID);
  }

  #markTask(nodeId: NodeId | undefined, taskId: TaskId): void {
    const session = nodeId === undefined ? undefined : this.#sessions.get(nodeId);
    if (session !== undefined) this.#sender.markTask(session, taskId);
  }
}
