import type { NodeId, ServiceId, TaskId } from '../../model/index.ts';
import type { Subject } from '../http/exchange.ts';

/** The container that a request refers to. */
export interface ContainerLocation {
  /** The name or ID under which the container's own engine knows it. */
  readonly container: string;
  /** The container's name and, if it is known, its ID. */
  readonly subject: Subject;
  /** The container's node, unless that is this node. */
  readonly remoteNode: NodeId | undefined;
  /** The task according to the store. A standalone container has none. */
  readonly task: { readonly id: TaskId; readonly serviceId: ServiceId } | undefined;
  /** For an exec instance, its creator, as `principalOf` identifies it. */
  readonly principal?: string;
}
